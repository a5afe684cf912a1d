import type { AddressRequest } from '../api/index.ts';
import { type BackupSummary, restoreBackup, restoredAddresses } from '../node/index.ts';
import type { Configuration } from './configuration.ts';
import { systemRandom, wallClock } from './system.ts';

export interface RestoreRequest {
  readonly file: string;
  readonly passphrase: string;
  readonly configuration: Configuration;
  /** Restore even if the other managers of the original cluster are still running. */
  readonly isForced: boolean;
  /** The version of the running Ruche binary. */
  readonly version: string;
  /** The listen and advertise addresses, in the format that `docker swarm init` accepts. */
  readonly addresses: AddressRequest;
}

/** Runs `restoreBackup` with this host's addresses, clock and randomness. */
export function restoreOnHost({ addresses, ...request }: RestoreRequest): Promise<BackupSummary> {
  return restoreBackup({ ...request, addresses: restoredAddresses(addresses), wall: wallClock, random: systemRandom });
}
