import { formatAddress, parseAddress } from '../../model/index.ts';
import type { ComposeService } from '../load/schema.ts';

export type ComposePort = NonNullable<ComposeService['ports']>[number];

/** Returns `undefined` if the port is published on all addresses. The loader has checked the address. */
export function singleAddress({ host_ip }: ComposePort): string | undefined {
  const address = host_ip === undefined ? undefined : parseAddress(host_ip);
  return address === undefined || address.value === 0n ? undefined : formatAddress(address);
}
