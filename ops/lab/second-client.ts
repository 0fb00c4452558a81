/** A second client on the lab's client host, for programs that cannot choose their source address. */
import type { Lab } from './lab.ts';

export const SECOND_CLIENT = '10.91.1.3';
const GATEWAY = '10.91.1.1';

/** The client host then uses another IPv4 address towards this port, for TCP and UDP. */
export async function addSecondClient(lab: Lab, port: number): Promise<void> {
  for (const command of [
    `address add ${SECOND_CLIENT}/24 dev eth0`,
    `route add default via ${GATEWAY} src ${SECOND_CLIENT} table 2`,
    `rule add dport ${port} table 2`,
  ]) {
    await lab.exec('client', ['ip', ...command.split(' ')]);
  }
}
