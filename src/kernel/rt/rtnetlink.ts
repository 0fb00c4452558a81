/** Links, addresses, routes and policy rules over rtnetlink. */
import type { NativeAddon } from '../../native/addon.ts';
import { readHost32, writeHost32 } from '../../native/byte-order.ts';
import {
  type IpFamily,
  KernelError,
  LINK_GROUP,
  type Link,
  type MacvlanRequest,
  type PolicyRule,
  type Route,
  type RouteFilter,
  type RouteRequest,
  type Rtnetlink,
  type RuleRequest,
} from '../contract.ts';
import { decodeAttributes, type Of, type Schema } from '../netlink/codec.ts';
import {
  Datagram,
  NLM_F_ACK,
  NLM_F_CREATE,
  NLM_F_DUMP,
  NLM_F_EXCL,
  NLM_F_REPLACE,
} from '../netlink/datagram.ts';
import { openNetlinkSocket, type ReceivedMessage } from '../netlink/socket.ts';
import { familyNumber, hexOfAddress, parseCidr, textOfAddress } from './cidr.ts';
import { firstByteOf, readAddress, readAnyRoute, readLink, readRoute, readRule } from './decode.ts';
import {
  addressHeader,
  eightBytes,
  linkHeader,
  RT_SCOPE_NOWHERE,
  routeHeader,
  routeScope,
  routeValue,
  ruleHeader,
  ruleValue,
} from './encode.ts';
import { lacksNextHop, NEXT_HOP_HEADER, nextHopSchema, withNextHops } from './next-hops.ts';
import {
  ARCTIC_PROTOCOL,
  addressSchema,
  IFF_UP,
  ipv4ParameterSchema,
  linkSchema,
  MACVLAN_MODE_BRIDGE,
  NETLINK_ROUTE,
  neighborSchema,
  RTM,
  routeSchema,
  ruleSchema,
} from './schema.ts';

const RTEXT_FILTER_SKIP_STATS = 1 << 3;
const RTM_F_FIB_MATCH = 0x2000;
/** Dumps another program's changes may spoil before we give up. */
const ATTEMPTS = 20;

export interface RtnetlinkService extends Rtnetlink {
  readonly portId: number;
  /** Whether the kernel has the MACVLAN driver, asked in a way that cannot create one. */
  probeMacvlan(): Promise<boolean>;
  neighbors(linkIndex: number): Promise<readonly string[]>;
  close(): Promise<void>;
}

/** "ARCT". A device is in this group only for the moment before its deletion. */
const DOOMED_GROUP = 0x4152_4354;

export function openRtnetlink(addon: NativeAddon, netnsPath: string | undefined): RtnetlinkService {
  const socket = openNetlinkSocket(addon, { protocol: NETLINK_ROUTE, netnsPath, strict: true });

  async function change<S extends Schema>(
    type: number,
    flags: number,
    header: Buffer,
    subject: string,
    schema: S,
    value: Of<S>,
    harmless: readonly string[] = [],
  ): Promise<boolean> {
    const datagram = new Datagram(512);
    datagram.add({ type, flags: flags | NLM_F_ACK, header, subject }, schema, value);
    datagram.isSlow = type === RTM.deleteLink;
    try {
      await socket.request(datagram);
      return true;
    } catch (error) {
      if (error instanceof KernelError && harmless.includes(error.code)) return false;
      throw error;
    }
  }

  async function list<S extends Schema, T>(
    type: number,
    header: Buffer,
    subject: string,
    schema: S,
    filter: Of<S>,
    read: (value: Of<S>, message: ReceivedMessage) => T | undefined,
    isWanted?: (message: ReceivedMessage) => boolean,
  ): Promise<T[]> {
    for (let attempt = 1; ; attempt += 1) {
      const datagram = new Datagram(256);
      datagram.add({ type, flags: NLM_F_DUMP, header, subject }, schema, filter);
      const items: T[] = [];
      try {
        await socket.dump(datagram, (message) => {
          if (isWanted?.(message) === false) return;
          const value = decodeAttributes(schema, message.bytes, message.start + header.length, message.end);
          const item = read(value, message);
          if (item !== undefined) items.push(item);
        });
        return items;
      } catch (error) {
        if (!(error instanceof KernelError) || error.code !== 'EINTR' || attempt >= ATTEMPTS) throw error;
      }
    }
  }

  const links = () =>
    list(
      RTM.getLink,
      linkHeader(),
      'list links',
      linkSchema,
      { extensionMask: RTEXT_FILTER_SKIP_STATS },
      readLink,
    );

  const addresses = (linkIndex?: number) =>
    list(
      RTM.getAddress,
      addressHeader(0, 0, linkIndex ?? 0),
      'list addresses',
      addressSchema,
      {},
      (value, message) => {
        const address = readAddress(value, message);
        return linkIndex === undefined || address?.linkIndex === linkIndex ? address : undefined;
      },
    );

  async function neighbors(linkIndex: number): Promise<string[]> {
    const found = await list(
      RTM.getNeighbor,
      eightBytes(),
      'list neighbors',
      neighborSchema,
      { linkIndex },
      ({ address, times }) =>
        address && times ? { address, age: readHost32(Buffer.from(times, 'hex'), 0) } : undefined,
    );
    return found.sort((a, b) => a.age - b.age).flatMap(({ address }) => textOfAddress(address) ?? []);
  }

  async function routes(filter: RouteFilter = {}): Promise<Route[]> {
    const families: readonly IpFamily[] = filter.family === undefined ? ['ipv4', 'ipv6'] : [filter.family];
    const isWanted = (message: ReceivedMessage): boolean => {
      const { bytes, start } = message;
      return (
        filter.where?.(bytes.readUInt8(start + 1), bytes.readUInt8(start + 5), firstByteOf(message)) ?? true
      );
    };
    const found: Route[] = [];
    for (const family of families) {
      const header = eightBytes(familyNumber(family));
      header.writeUInt8(filter.protocol ?? 0, 5);
      const asked = filter.table === undefined ? {} : { table: filter.table };
      const part = await emptyWhere(['ENOENT', 'EAFNOSUPPORT', 'EOPNOTSUPP'], () =>
        list(RTM.getRoute, header, 'list routes', routeSchema, asked, readRoute, isWanted),
      );
      for (const route of part)
        if (filter.table === undefined || route.table === filter.table) found.push(route);
    }
    return resolveNextHops(found);
  }

  async function resolveNextHops(found: Route[]): Promise<Route[]> {
    if (!found.some(lacksNextHop)) return found;
    const objects = await list(
      RTM.getNextHop,
      NEXT_HOP_HEADER,
      'list next hops',
      nextHopSchema,
      {},
      (one) => one,
    );
    return withNextHops(found, objects);
  }

  /** Asks for one object. Undefined if the kernel answers with one of the errors in `absent`. */
  async function get<S extends Schema, T>(
    head: { readonly type: number; readonly header: Buffer; readonly subject: string },
    schema: S,
    question: Of<S>,
    read: (value: Of<S>, message: ReceivedMessage) => T | undefined,
    absent: readonly string[],
  ): Promise<T | undefined> {
    const datagram = new Datagram(256);
    datagram.add({ ...head, flags: NLM_F_ACK }, schema, question);
    const [one] = await emptyWhere(absent, async () => {
      const found: (T | undefined)[] = [];
      await socket.request(datagram, (message) => {
        const { bytes, start, end } = message;
        found.push(read(decodeAttributes(schema, bytes, start + head.header.length, end), message));
      });
      return found;
    });
    return one;
  }

  async function routeTo(address: string, form?: 'as listed'): Promise<Route | undefined> {
    const destination = hexOfAddress(address);
    const header = eightBytes(familyNumber(address.includes(':') ? 'ipv6' : 'ipv4'), destination.length * 4);
    if (form === 'as listed') writeHost32(header, RTM_F_FIB_MATCH, 8);
    const head = { type: RTM.getRoute, header, subject: `find the route to ${address}` };
    // No route, or one of the types unreachable, prohibit and blackhole.
    const absent = ['ENETUNREACH', 'EHOSTUNREACH', 'EACCES', 'EINVAL'];
    const route = await get(head, routeSchema, { destination }, readAnyRoute, absent);
    return route && (await resolveNextHops([route]))[0];
  }

  async function rules(family?: IpFamily): Promise<PolicyRule[]> {
    const families: readonly IpFamily[] = family === undefined ? ['ipv4', 'ipv6'] : [family];
    const found: PolicyRule[] = [];
    for (const each of families) {
      const header = eightBytes(familyNumber(each));
      found.push(
        ...(await emptyWhere(['EAFNOSUPPORT', 'EOPNOTSUPP'], () =>
          list(RTM.getRule, header, 'list rules', ruleSchema, {}, readRule),
        )),
      );
    }
    return found;
  }

  async function createMacvlan(request: MacvlanRequest): Promise<Link> {
    const subject = `create interface ${request.name} on device ${request.parentIndex}`;
    await change(RTM.newLink, NLM_F_CREATE | NLM_F_EXCL, linkHeader(), subject, linkSchema, {
      name: request.name,
      link: request.parentIndex,
      mac: request.mac.replaceAll(':', '').toLowerCase(),
      group: LINK_GROUP,
      info: { kind: 'macvlan', data: { mode: MACVLAN_MODE_BRIDGE } },
    });
    const head = { type: RTM.getLink, header: linkHeader(), subject };
    const made = await get(head, linkSchema, { name: request.name }, readLink, ['ENODEV']);
    if (made === undefined)
      throw new KernelError('ENODEV', 19, subject, 'it vanished right after it was made');
    try {
      // The kernel ignores IFLA_IFALIAS in a creation.
      await setLink(made.index, { alias: request.alias });
    } catch (error) {
      await deleteLink(made.index);
      throw error;
    }
    return { ...made, alias: request.alias };
  }

  async function setLink(index: number, wanted: Parameters<Rtnetlink['setLink']>[1]): Promise<void> {
    const header = linkHeader(index, wanted.up === true ? IFF_UP : 0, wanted.up === undefined ? 0 : IFF_UP);
    const value = { mtu: wanted.mtu, alias: wanted.alias };
    await change(RTM.setLink, 0, header, `change device ${index}`, linkSchema, value);
    if (wanted.ipv4Parameter === undefined) return;
    const { number, value: set } = wanted.ipv4Parameter;
    await change(
      RTM.setLink,
      0,
      linkHeader(index),
      `set a parameter of device ${index}`,
      ipv4ParameterSchema(number),
      { families: { ipv4: { parameters: { set } } } },
    );
  }

  /** The kernel waits about 17 ms after each deletion, and only once for a group. */
  async function deleteLink(...indices: readonly number[]): Promise<void> {
    const send = (type: number, index: number, value: Of<typeof linkSchema>) =>
      change(type, 0, linkHeader(index), `delete device ${index || indices}`, linkSchema, value, ['ENODEV']);
    const [first, second] = indices;
    if (second !== undefined) {
      for (const index of indices) await send(RTM.setLink, index, { group: DOOMED_GROUP });
      await send(RTM.deleteLink, 0, { group: DOOMED_GROUP });
    } else if (first !== undefined) await send(RTM.deleteLink, first, {});
  }

  async function addAddress(linkIndex: number, cidr: string, metric?: number, scope?: number): Promise<void> {
    const { family, bytes, prefixLength } = parseCidr(cidr);
    const header = addressHeader(familyNumber(family), prefixLength, linkIndex, scope);
    const address = bytes.toString('hex');
    await change(
      RTM.newAddress,
      NLM_F_CREATE | NLM_F_REPLACE,
      header,
      `add address ${cidr} to device ${linkIndex}`,
      addressSchema,
      { address, local: address, metric, protocol: ARCTIC_PROTOCOL },
    );
  }

  async function deleteAddress(linkIndex: number, cidr: string): Promise<void> {
    const { family, bytes, prefixLength } = parseCidr(cidr);
    const header = addressHeader(familyNumber(family), prefixLength, linkIndex);
    const address = bytes.toString('hex');
    const subject = `delete address ${cidr} from device ${linkIndex}`;
    const harmless = ['EADDRNOTAVAIL', 'ENODEV'];
    await change(RTM.deleteAddress, 0, header, subject, addressSchema, { address, local: address }, harmless);
  }

  async function addRoute(route: RouteRequest): Promise<void> {
    const subject = `add route ${route.destination} to table ${route.table}`;
    const header = routeHeader(route, routeScope(route));
    await change(RTM.newRoute, NLM_F_CREATE | NLM_F_REPLACE, header, subject, routeSchema, routeValue(route));
  }

  async function deleteRoute(route: RouteRequest): Promise<void> {
    const subject = `delete route ${route.destination} from table ${route.table}`;
    const header = routeHeader(route, RT_SCOPE_NOWHERE);
    const harmless = ['ESRCH', 'ENOENT', 'ENODEV'];
    await change(RTM.deleteRoute, 0, header, subject, routeSchema, routeValue(route), harmless);
  }

  async function addRule(rule: RuleRequest): Promise<void> {
    const subject = `add rule ${rule.priority} to table ${rule.table}`;
    // Without EXCL the kernel would add a second, identical rule.
    const flags = NLM_F_CREATE | NLM_F_EXCL;
    await change(RTM.newRule, flags, ruleHeader(rule), subject, ruleSchema, ruleValue(rule), ['EEXIST']);
  }

  async function deleteRule(rule: RuleRequest): Promise<void> {
    const subject = `delete rule ${rule.priority} to table ${rule.table}`;
    await change(RTM.deleteRule, 0, ruleHeader(rule), subject, ruleSchema, ruleValue(rule), [
      'ENOENT',
      'ESRCH',
    ]);
  }

  async function probeMacvlan(): Promise<boolean> {
    const value = {
      name: 'arctic-probe',
      link: 0x7fffffff,
      info: { kind: 'macvlan', data: { mode: MACVLAN_MODE_BRIDGE } },
    };
    try {
      await change(RTM.newLink, NLM_F_CREATE | NLM_F_EXCL, linkHeader(), 'probe macvlan', linkSchema, value);
    } catch (error) {
      // ENODEV: it looked for the parent, so the driver is there. EOPNOTSUPP: unknown device type.
      return error instanceof KernelError && error.code === 'ENODEV';
    }
    return true;
  }

  return {
    portId: socket.portId,
    links,
    addresses,
    neighbors,
    routes,
    routeTo,
    rules,
    createMacvlan,
    setLink,
    deleteLink,
    addAddress,
    deleteAddress,
    addRoute,
    deleteRoute,
    addRule,
    deleteRule,
    probeMacvlan,
    close: () => socket.close(),
  };
}

async function emptyWhere<T>(codes: readonly string[], read: () => Promise<T[]>): Promise<T[]> {
  try {
    return await read();
  } catch (error) {
    if (error instanceof KernelError && codes.includes(error.code)) return [];
    throw error;
  }
}
