import { render } from 'preact';
import { useState } from 'preact/hooks';
import { type Api, messageOf, signIn } from './api.ts';
import { Problem } from './parts.tsx';
import { Shell } from './shell.tsx';

const ENDED =
  'The token has expired, or its credential was revoked. Sign in again to return to the same view.';

function Console() {
  const [{ api, error }, setState] = useState<{ api?: Api; error?: string }>({});
  if (api !== undefined) return <Shell api={api} onSignOut={() => setState({})} />;

  const submit = (form: FormData) => {
    const field = (name: string) => String(form.get(name)).trim();
    signIn(field('id'), field('secret'), (ended) =>
      setState((now) => (now.api === ended ? { error: ENDED } : now)),
    ).then(
      (api) => setState({ api }),
      (error) => setState({ error: messageOf(error) }),
    );
  };
  return (
    <main class="sign-in">
      <form
        class="card"
        onSubmit={(event) => {
          event.preventDefault();
          submit(new FormData(event.currentTarget));
        }}
      >
        <h1 class="brand">
          <img src="console/icon.svg" alt="" /> Arctic console
        </h1>
        <p class="muted">Your network, now and at any time before. The console changes nothing.</p>
        <Problem error={error} />
        <label>
          Client ID
          <input name="id" autocomplete="username" placeholder="cli_…" required spellcheck={false} />
        </label>
        <label>
          Client secret
          <input name="secret" type="password" autocomplete="current-password" required />
        </label>
        {!isSecureContext && (
          <p class="problem">
            This connection is not encrypted, so others on the network can read the secret. Use TLS or an SSH
            tunnel.
          </p>
        )}
        <button type="submit" class="primary">
          Sign in
        </button>
        <p class="muted">To create a read-only credential:</p>
        <code>
          arctic credentials create --name console --scopes peers.read,services.read,credentials.read
        </code>
      </form>
    </main>
  );
}

render(<Console />, document.body);
