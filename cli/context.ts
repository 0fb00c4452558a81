import type { Clock } from '../src/vocabulary/clock.ts';
import type { Client } from './client/client.ts';
import type { Trust } from './client/trust.ts';
import type { Config, ConfigCluster } from './config/config.ts';
import type { Output } from './output/output.ts';
import type { Terminal } from './output/terminal.ts';

/** What a command gets to work with. The client and the configuration are made when first asked for. */
export interface Context {
  readonly terminal: Terminal;
  readonly output: Output;
  readonly clock: Clock;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly version: string;
  /** The completion script of a shell, from the table of all commands. */
  completionScript(shell: 'bash' | 'zsh' | 'fish'): Promise<string>;
  /** arctic(1), from the same table. */
  manPage(): Promise<string>;
  readonly configPath: string;
  config(): Promise<Config>;
  /** Reads the configuration again, applies the change and writes it. */
  changeConfig(change: (config: Config) => Config): Promise<Config>;
  /** For what every member answers alike: the next one is asked when one is down. */
  client(): Promise<Client>;
  /** For reads from one member's log: the first one that responds answers them all. With a log position, only the default peer does. */
  hostClient(defaultTimeoutMs?: number): Promise<Client>;
  /** For what concerns the default peer itself: that host answers, or nobody. */
  pinnedClient(): Promise<Client>;
  /** A client for one address, with no regard to `--url` and `--peer`. */
  clientFor(url: string, config?: Config): Promise<Client>;
  /** A client for an entry that is not saved yet. It uses that entry's credential, whatever token the environment has. */
  clientAs(cluster: ConfigCluster): Promise<Client>;
  /** Judges certificates as `trust` does, so use only `open` calls. Nobody can vouch for an agent without a cluster. */
  anonymousClient(url: string): Promise<Client>;
  /** For requests without a credential. Accepts any certificate, unless another one is pinned. */
  readonly trust: Trust;
  /** The value of --url or ARCTIC_URL. */
  readonly url: string | undefined;
  /**
   * Asks before something is destroyed. Without a terminal only `--yes` goes on.
   * @throws Failure (usage) without a terminal and without `--yes`; (general) when the answer is no
   */
  confirm(question: string): Promise<void>;
  /** The version of the agent that the command has asked last. Undefined if there is none, or it does not respond. */
  agentVersion(): Promise<string | undefined>;
  close(): Promise<void>;
}
