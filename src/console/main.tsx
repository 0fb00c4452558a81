import { render } from 'preact';
import { useLayoutEffect, useMemo, useState } from 'preact/hooks';
import { type Api, grantForCredential, grantForLink, keptGrant, messageOf, openApi } from './api.ts';
import { Problem } from './parts.tsx';
import { takeSecret } from './place.ts';
import { Shell } from './shell.tsx';
import { joinTabs } from './tabs.ts';

const ENDED =
  'The token has expired, or its credential was revoked. Sign in again to return to the same view.';

function Console() {
  const [state, setState] = useState<{ api?: Api; error?: string }>();
  const end = (ended: Api, next: { error?: string }) => {
    ended.forget();
    setState((now) => (now?.api === ended ? next : now));
  };
  const enter = (grant: ReturnType<typeof keptGrant>, otherwise: { error?: string } = {}) =>
    setState(grant ? { api: openApi(grant, (ended) => end(ended, { error: ENDED })) } : otherwise);
  const tabs = useMemo(() => joinTabs(enter), []);
  const signIn = (granting: ReturnType<typeof grantForLink>) =>
    granting.then(enter, (error) => enter(keptGrant(), { error: messageOf(error) })).then(tabs.offer);
  useLayoutEffect(() => {
    // A link that is pasted into an open console changes only the fragment.
    const followLink = (event?: HashChangeEvent) => {
      // The view that waited for a sign-in stays.
      const secret = takeSecret(event && !keptGrant() ? new URL(event.oldURL).hash : '');
      return secret && signIn(grantForLink(secret));
    };
    if (!followLink()) enter(keptGrant());
    if (!keptGrant()) tabs.ask();
    addEventListener('hashchange', followLink);
  }, []);
  if (state === undefined) return null;
  const { api, error } = state;
  const signOut = (ended: Api) => {
    end(ended, {});
    ended.revoke().catch((cause) => {
      const error = `You are signed out, but the token stays valid for up to an hour. ${messageOf(cause)}`;
      setState((now) => (now?.api ? now : { error }));
    });
  };
  if (api !== undefined) return <Shell api={api} onSignOut={() => signOut(api)} />;

  const submit = (form: FormData) => {
    const field = (name: string) => String(form.get(name)).trim();
    void signIn(grantForCredential(field('id'), field('secret')));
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
        <p class="muted">Your network, now and at any past time. The console is read-only.</p>
        <Problem error={error} />
        <p>
          Run <code>arctic console</code> and open its URL, or sign in with a credential.
        </p>
        <label>
          Client ID
          <input name="id" autocomplete="username" placeholder="cli_…" required spellcheck={false} />
        </label>
        <label>
          Client secret
          <input name="secret" type="password" autocomplete="current-password" required />
        </label>
        <button type="submit" class="primary">
          Sign in
        </button>
      </form>
    </main>
  );
}

render(<Console />, document.body);
