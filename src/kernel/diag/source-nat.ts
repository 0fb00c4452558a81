/** Asks conntrack whether this host has translated the source of a connection that it has accepted. The answer comes at once. */
import { type NativeAddon, systemCall } from '../../native/addon.ts';
import { AF_INET, AF_INET6, addressBytes, type SocketAddress } from '../../native/sockaddr.ts';
import { findAttribute, type Schema } from '../netlink/codec.ts';
import { Datagram } from '../netlink/datagram.ts';
import { fromKernel, MSG_DONTWAIT, messagesIn, openNetlink } from '../netlink/socket.ts';
import { GENERIC_HEADER } from '../nft/requests.ts';
import { NETLINK_NETFILTER } from '../nft/schema.ts';
import { nfgenmsg } from '../nft/transaction.ts';

/** IPCTNL_MSG_CT_NEW and IPCTNL_MSG_CT_GET of NFNL_SUBSYS_CTNETLINK. */
const [ENTRY, GET] = [0x100, 0x101];
const CTA_STATUS = 3;
const IPS_SRC_NAT = 16;
const IPPROTO_TCP = 6;

const addresses = {
  source: [1, 'hex'],
  destination: [2, 'hex'],
  source6: [3, 'hex'],
  destination6: [4, 'hex'],
} as const satisfies Schema;
const transport = {
  protocol: [1, 'u8'],
  sourcePort: [2, 'be16'],
  port: [3, 'be16'],
} as const satisfies Schema;
const querySchema = {
  reply: [2, 'nest', { addresses: [1, 'nest', addresses], transport: [2, 'nest', transport] }],
} as const satisfies Schema;

const hexOf = ({ address }: SocketAddress): string =>
  addressBytes(address.replace(/^::ffff:(?=\d+\.)/, '')).toString('hex');

export function createSourceNatQuery(addon: NativeAddon) {
  const [answer, sender] = [Buffer.alloc(4_096), Buffer.alloc(12)];
  let fd: number | undefined;
  return {
    /** False if conntrack has no entry of the connection, or the kernel has no nf_conntrack_netlink. Throws SystemCallError. */
    isTranslated(local: SocketAddress, remote: SocketAddress): boolean {
      fd ??= openNetlink(addon, NETLINK_NETFILTER, undefined).fd;
      const [source, destination] = [hexOf(local), hexOf(remote)];
      const isIpv4 = source.length === 8;
      const header = nfgenmsg(isIpv4 ? AF_INET : AF_INET6);
      const datagram = new Datagram(256);
      datagram.add({ type: GET, flags: 0, header, subject: 'find a connection' }, querySchema, {
        reply: {
          addresses: isIpv4 ? { source, destination } : { source6: source, destination6: destination },
          transport: { protocol: IPPROTO_TCP, sourcePort: local.port, port: remote.port },
        },
      });
      systemCall('send', addon.send(fd, datagram.numbered(1), 0), 'conntrack');
      let length: number;
      do length = systemCall('recv', addon.recv(fd, answer, MSG_DONTWAIT, sender), 'conntrack');
      while (!fromKernel(sender));
      return [...messagesIn(answer, length)].some(({ type, start, end }) => {
        const status = type === ENTRY && findAttribute(answer, start + GENERIC_HEADER, end, CTA_STATUS);
        return status && (answer.readUInt32BE(status.start) & IPS_SRC_NAT) !== 0;
      });
    },
    close(): void {
      if (fd !== undefined) addon.close(fd);
      fd = undefined;
    },
  };
}
