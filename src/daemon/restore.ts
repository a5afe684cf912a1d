import { type AddressRequest, apiError, resolveAddresses } from '../api/index.ts';
import { type BackupContent, machineInterfaces, restoreBackup } from '../node/index.ts';
import type { Configuration } from './configuration.ts';
import { systemRandom, wallClock } from './system.ts';

export interface RestoreRequest {
  readonly file: string;
  readonly passphrase: string;
  readonly configuration: Configuration;
  /** Also in the place of a manager whose fellows still run. */
  readonly isForced: boolean;
  /** That runs. */
  readonly version: string;
  /** As `docker swarm init` takes them. */
  readonly addresses: AddressRequest;
}

/** `restoreBackup` on this machine. */
export function restoreHere({ addresses, ...request }: RestoreRequest): Promise<BackupContent> {
  const { listen, advertise } = resolveAddresses(addresses, machineInterfaces(), true);
  if (advertise === undefined) throw apiError('advertise-address-none');
  const place = {
    advertiseHost: advertise.host,
    advertisePort: advertise.port,
    listenHost: listen.host,
    listenPort: listen.port,
  };
  return restoreBackup({ ...request, place, wall: wallClock, random: systemRandom });
}
