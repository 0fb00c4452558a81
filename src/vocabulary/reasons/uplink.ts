/** Why an uplink is down. */
import type { Reason } from './reason.ts';

const TEXTS = {
  no_interface: (device: string) => `there is no interface ${device}`,
  interface_down: (device: string) => `${device} is down`,
  no_carrier: (device: string) => `${device} has no carrier`,
  no_default_route: (device: string) => `no default route leads through ${device}`,
  no_address: (device: string) => `${device} has no address`,
} as const;

export type UplinkFaultCode = keyof typeof TEXTS;
export type UplinkFault = Reason<UplinkFaultCode>;

export const uplinkFault = (code: UplinkFaultCode, device: string): UplinkFault => ({
  code,
  text: TEXTS[code](device),
});
