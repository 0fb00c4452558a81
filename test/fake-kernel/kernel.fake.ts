/**
 * A kernel in memory for tests without root: the same refusals, generations and notices as the real one (both are held
 * to `test/kernel/compliance/`), a second process to make drift with, and failures on demand.
 */
import {
  type AddressClaim,
  type AddressConflict,
  type Flows,
  type Kernel,
  KernelError,
  type KernelFeatures,
  type KernelNotice,
  type Link,
  type Nft,
  type NftCommit,
  type NftTable,
  type NftTally,
  type Rtnetlink,
} from '../../src/kernel/contract.ts';
import { trackLockedSysctls } from '../../src/kernel/locked-sysctls.ts';
import { canonicalTable } from '../../src/kernel/nft/canonical.ts';
import { addChanges } from '../../src/kernel/nft/steps.ts';
import { Transaction } from '../../src/kernel/nft/transaction.ts';
import { sysctlPath } from '../../src/kernel/sysctl.ts';
import { createFakeMessages, type FakeMessages } from './messages.fake.ts';
import { modelChange, modelCompare, modelReplace } from './model.ts';
import { createFakeNetwork, type FakeNetwork } from './rtnetlink.fake.ts';

/** `nft.replaceTable`, `rt.addRule`, `sysctl.write`... */
export type KernelOperation =
  | `nft.${keyof Nft}`
  | `rt.${keyof Rtnetlink}`
  | `sysctl.${keyof Kernel['sysctl']}`
  | `flows.${keyof Flows}`
  | `claims.${keyof Kernel['claims']}`
  | 'features';

export type KernelState = FakeNetwork['state'] & { readonly tables: readonly NftTable[] };

export interface FakeKernel extends Kernel {
  /** For packets.ts. */
  state(): KernelState;
  /** The same kernel through another process's sockets: what it does is foreign to us. */
  readonly other: {
    readonly nft: Nft;
    readonly rt: Rtnetlink;
    readonly sysctl: Pick<Kernel['sysctl'], 'write'>;
    readonly pid: number;
    readonly program: string;
  };
  /** Lets the next `times` calls (1) of an operation fail with this error before they do anything. */
  failNext(operation: KernelOperation, error: KernelError, times?: number): void;
  /** What this process's sockets sent, to refuse single messages; `failNext` refuses whole operations before the first. */
  readonly messages: Pick<FakeMessages, 'sent' | 'refuse'>;
  /** As if notices had been lost. */
  loseNotices(subsystem: KernelNotice['subsystem']): void;
  addDevice(device: Partial<Omit<Link, 'index'>> & { readonly name: string }): Link;
  /** Another host with this hardware address has the IPv4 address; undefined: it has gone. */
  contest(address: string, other: string | undefined, before?: boolean): void;
  /** Packet sockets, which claims need, are refused with this errno name from now on; undefined: allowed again. */
  refuseClaims(code: string | undefined): void;
  /** How often each operation was called, failed calls included. */
  readonly calls: ReadonlyMap<KernelOperation, number>;
}

export interface FakeKernelOptions {
  readonly sysctl?: Readonly<Record<string, string>>;
  readonly features?: Partial<KernelFeatures>;
  /** Runs when a table or the network has changed. */
  readonly changed?: () => void;
  /** Without it no packet has passed. */
  readonly tallies?: (...given: Parameters<Nft['tallies']>) => readonly NftTally[];
}

const OTHER = { pid: 4711, program: 'nft' } as const;

const SYSCTL: Readonly<Record<string, string>> = {
  'net.ipv4.ip_forward': '0',
  'net.ipv6.conf.all.forwarding': '0',
  'net.ipv6.conf.lo.disable_ipv6': '0',
  'net.ipv4.conf.all.rp_filter': '0',
  'net.ipv4.conf.default.rp_filter': '0',
  'net.ipv4.conf.all.src_valid_mark': '0',
  'net.ipv4.tcp_available_congestion_control': 'reno bbr cubic',
};

const FEATURES: KernelFeatures = {
  nftDestroy: true,
  nftBatchEndAck: true,
  nftOwner: true,
  nftPersist: true,
  ctLabels: true,
  ctZones: true,
  tproxy: true,
  nftSocket: true,
  nftFib: true,
  nftQueue: 'nftables',
  nftArp: true,
  macvlan: true,
  tun: true,
  ipv6: true,
  xtables: [],
  congestionControls: ['reno', 'bbr', 'cubic'],
};

type Owner = 'self' | 'other';

interface Held {
  readonly table: NftTable;
  /** Whose socket holds the owner flag. */
  readonly owner: Owner | undefined;
}

export function createFakeKernel(options: FakeKernelOptions = {}): FakeKernel {
  const tables = new Map<string, Held>();
  const features: KernelFeatures = { ...FEATURES, ...options.features };
  const parameters = new Map(Object.entries({ ...SYSCTL, ...options.sysctl }));
  const hasIpv6Off = (device: string): boolean =>
    parameters.get(`net.ipv6.conf.${device}.disable_ipv6`) === '1';
  const network = createFakeNetwork(hasIpv6Off);
  const messages = createFakeMessages();
  const listeners = new Set<(notice: KernelNotice) => void>();
  const failures = new Map<KernelOperation, { error: KernelError; times: number }>();
  const calls = new Map<KernelOperation, number>();
  let generation = 1;
  /** After the last commit of each. */
  const lastCommit: Record<Owner, number> = { self: 0, other: generation };
  let started = false;

  /** Notices arrive after the call that caused them, as from a socket. */
  function notify(notice: KernelNotice): void {
    queueMicrotask(() => {
      for (const listener of [...listeners]) listener(notice);
    });
  }

  /** Counts the call; throws what was ordered for it. Parameters need no socket, so they work without `start`. */
  function enter(operation: KernelOperation): void {
    calls.set(operation, (calls.get(operation) ?? 0) + 1);
    if (!started && !operation.startsWith('sysctl.'))
      throw new KernelError('EBADF', 9, 'kernel', 'not started');
    const failure = failures.get(operation);
    if (failure === undefined) return;
    failure.times -= 1;
    if (failure.times <= 0) failures.delete(operation);
    throw failure.error;
  }

  function nftOf(who: Owner): Nft {
    const subject = (family: string, name: string) => `transaction on table ${family} ${name}`;
    const key = (family: string, name: string) => `${family} ${name}`;
    /** What one process's requests send; the other's are none of ours. */
    const send = (request: string): void => {
      if (who === 'self') messages.message(request);
    };
    const transact = (
      { family, name }: Pick<NftTable, 'family' | 'name'>,
      build: (transaction: Transaction) => void,
    ): void => {
      if (who !== 'self') return;
      const transaction = new Transaction(family, name);
      build(transaction);
      const acknowledge = features.nftBatchEndAck ? 'end' : 'last';
      if (!transaction.isEmpty) messages.datagram(transaction.encode({ generation: undefined, acknowledge }));
    };
    const remove = (transaction: Transaction, { family, name }: Pick<NftTable, 'family' | 'name'>): void => {
      if (features.nftDestroy) transaction.destroyTable();
      else if (tables.has(key(family, name))) transaction.deleteTable();
    };
    const list = (name: string): void => {
      for (const part of ['generation', `table ${name}`, 'sets', 'chains', 'rules']) send(`read ${part}`);
    };

    const isOursSince = (since: number): boolean =>
      since <= generation && lastCommit[who === 'self' ? 'other' : 'self'] <= since;

    function checkLock(family: string, name: string, lock: number | undefined): void {
      if (lock === undefined || isOursSince(lock)) return;
      throw new KernelError('ESTALE', 116, subject(family, name), 'the ruleset changed since it was read');
    }

    function checkOwner(held: Held | undefined, what: string): void {
      if (held?.owner === undefined || held.owner === who) return;
      throw new KernelError('EPERM', 1, what, 'not permitted; another process owns the object');
    }

    function committed(changed: boolean): NftCommit {
      if (changed) {
        generation += 1;
        lastCommit[who] = generation;
        options.changed?.();
        if (who === 'other') notify({ subsystem: 'nftables', ...OTHER });
      }
      return { generation };
    }

    return {
      generation: async () => {
        send('read generation');
        return generation;
      },
      isOursSince: async (since) => {
        send('read generation');
        return isOursSince(since);
      },
      listTables: async () =>
        [...tables.values()].map(({ table }) => ({ family: table.family, name: table.name })),
      readTable: async (family, name) => {
        list(name);
        return { generation, table: tables.get(key(family, name))?.table };
      },

      timedKeys: async ({ family, name }, set) =>
        tables.get(key(family, name))?.table.sets.find((one) => one.name === set.name)?.elements ?? [],

      tallies: async (table, set) =>
        tables.has(key(table.family, table.name)) ? (options.tallies?.(table, set) ?? []) : [],

      compareTable: async (family, name, expected) => {
        const table = tables.get(key(family, name))?.table;
        list(name);
        for (const set of table?.sets ?? []) send(`read elements of set ${set.name}`);
        send('read generation');
        return table === undefined
          ? { generation, table, deviations: [] }
          : { generation, ...modelCompare(table, expected) };
      },
      findElement: async ({ family, name }, set, wanted) =>
        tables
          .get(key(family, name))
          ?.table.sets.find((one) => one.name === set)
          ?.elements.find((one) => one.key === wanted),
      ownsTable: async (family, name) => tables.get(key(family, name))?.owner === who,

      replaceTable: async (table, lock) => {
        if ((table.owned && !features.nftOwner) || (table.persist && !features.nftPersist))
          throw new KernelError(
            'EOPNOTSUPP',
            95,
            `add table ${table.name}`,
            'this kernel does not support it',
          );
        checkLock(table.family, table.name, lock?.generation);
        checkOwner(tables.get(key(table.family, table.name)), `delete table ${table.name}`);
        const next = modelReplace(table);
        transact(table, (transaction) => {
          remove(transaction, table);
          transaction.addTable(table);
          transaction.addContents(table);
        });
        tables.set(key(table.family, table.name), {
          table: next,
          owner: next.owned === true ? who : undefined,
        });
        return committed(true);
      },

      changeTable: async ({ family, name, sets }, changes, lock) => {
        checkLock(family, name, lock?.generation);
        if (changes.length === 0) return { generation };
        const held = tables.get(key(family, name));
        if (held === undefined) {
          throw new KernelError('ENOENT', 2, subject(family, name), 'the kernel knows no such table');
        }
        checkOwner(held, subject(family, name));
        const outcome = modelChange(held.table, changes);
        transact({ family, name }, (transaction) => addChanges(transaction, sets, changes));
        tables.set(key(family, name), { ...held, table: outcome.table });
        return committed(outcome.changed);
      },

      deleteTable: async (family, name) => {
        checkOwner(tables.get(key(family, name)), `delete table ${name}`);
        transact({ family, name }, (transaction) => remove(transaction, { family, name }));
        return committed(tables.delete(key(family, name)));
      },
    };
  }

  let claimed: readonly AddressClaim[] = [];
  const contests = new Map<string, Pick<AddressConflict, 'other' | 'before'>>();
  let refusedClaims: string | undefined;
  const hold: Kernel['claims']['hold'] = async (claims, own) => {
    const devices = new Set((await network.as(() => undefined).links()).map(({ index }) => index));
    const refusals = claims.flatMap((claim) => {
      if (refusedClaims !== undefined) return [{ ...claim, call: 'socket', code: refusedClaims }];
      return devices.has(claim.linkIndex) ? [] : [{ ...claim, call: 'bind', code: 'ENODEV' }];
    });
    claimed = claims.filter((claim) => !refusals.some(({ address }) => address === claim.address));
    const conflicts = claimed.flatMap((claim) => {
      const found = contests.get(claim.address);
      return found === undefined || own.has(found.other) ? [] : [{ ...claim, ...found }];
    });
    return { conflicts, refusals };
  };

  const flows: Flows = {
    find: async () => [],
    forget: async () => 0,
    remove: async () => 0,
    setTimeout: async () => undefined,
  };

  const other = {
    ...OTHER,
    nft: nftOf('other'),
    rt: network.as((subsystem) => {
      options.changed?.();
      notify({ subsystem });
    }),
    sysctl: {
      write: async (name: string, value: string) => {
        setParameter(name, value);
        notify({ subsystem: 'sysctl' });
      },
    },
  };
  const setParameter = (name: string, value: string): void => {
    sysctlPath(name);
    if (!parameters.has(name)) {
      throw new KernelError('ENOENT', 2, `sysctl ${name}`, 'the kernel has no such parameter');
    }
    parameters.set(name, value);
  };
  // Who changed a link, the real kernel does not say either.
  const ownRt = network.as((subsystem) => {
    options.changed?.();
    if (subsystem === 'link') notify({ subsystem });
  }, messages.message);

  return {
    nft: guarded('nft', nftOf('self'), enter),
    rt: guarded('rt', ownRt, enter),
    neighbors: async () => [],
    // Every address has a host.
    probeLan: async ({ targets }) => targets,
    servedQueues: () => [],
    otherFilters: async () => ({ legacy: [], queues: [] }),
    flows: guarded('flows', flows, enter),
    claims: guarded('claims', { hold }, enter),
    state: () => ({ ...network.state, tables: [...tables.values()].map(({ table }) => table) }),
    other,
    calls,
    messages,

    start: async () => {
      started = true;
    },
    stop: async () => {
      started = false;
      listeners.clear();
      // The kernel drops an owned table with its owner's socket, unless it persists.
      for (const [name, { table, owner }] of tables) {
        if (owner !== 'self') continue;
        if (table.persist === true)
          tables.set(name, { table: canonicalTable({ ...table, owned: false }), owner: undefined });
        else tables.delete(name);
      }
      options.changed?.();
    },
    features: async () => {
      enter('features');
      return { ...features, ipv6: features.ipv6 && !hasIpv6Off('lo') };
    },
    watch: (listener) => {
      if (!started) throw new KernelError('EBADF', 9, 'kernel', 'not started');
      const own = (notice: KernelNotice) => listener(notice);
      listeners.add(own);
      return () => {
        listeners.delete(own);
      };
    },
    sysctl: trackLockedSysctls({
      isWritable: async () => true,
      read: async (name) => {
        enter('sysctl.read');
        sysctlPath(name);
        return parameters.get(name);
      },
      write: async (name, value) => {
        enter('sysctl.write');
        setParameter(name, value);
      },
    }),

    failNext: (operation, error, times = 1) => {
      failures.set(operation, { error, times });
    },
    contest: (address, other, before = true) => {
      if (other === undefined) contests.delete(address);
      else contests.set(address, { other, before });
      if (claimed.some((claim) => claim.address === address)) notify({ subsystem: 'address' });
    },
    refuseClaims: (code) => {
      refusedClaims = code;
    },
    loseNotices: (subsystem) => {
      notify({ subsystem, overrun: true });
    },
    addDevice: (device) => {
      const link = network.addDevice(device);
      const subsystems = link.kind === 'bridge' ? (['link', 'bridge'] as const) : (['link'] as const);
      for (const subsystem of subsystems) notify({ subsystem });
      return link;
    },
  };
}

/** The same object with `enter` before each of its methods. */
function guarded<T extends object>(
  room: 'nft' | 'rt' | 'flows' | 'claims',
  target: T,
  enter: (operation: KernelOperation) => void,
): T {
  return new Proxy(target, {
    get: (object, name, receiver) => {
      const method: unknown = Reflect.get(object, name, receiver);
      if (typeof method !== 'function' || typeof name !== 'string') return method;
      return async (...args: readonly unknown[]) => {
        enter(`${room}.${name}` as KernelOperation);
        return Reflect.apply(method, object, args);
      };
    },
  });
}
