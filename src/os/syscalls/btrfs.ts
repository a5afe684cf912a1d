import { closeSync, constants, openSync } from 'node:fs';
import { call } from './native.ts';

/** BTRFS_IOC_GET_SUBVOL_INFO and its structure, from linux/btrfs.h. They are the same on amd64 and arm64. */
const GET_SUBVOL_INFO = 0x81f8943cn;
const INFO_BYTES = 504;
const GENERATION_OFFSET = 280;
const OTRANSID_OFFSET = 352;

/** The numbers of the transactions that have last changed a subvolume, and that have created it. */
export interface Generations {
  readonly latest: bigint;
  readonly atCreation: bigint;
}

/** Only for helpers, because it can block. */
export function readGenerationsSync(subvolume: string): Generations {
  const info = Buffer.alloc(INFO_BYTES);
  const fd = openSync(subvolume, constants.O_RDONLY | constants.O_DIRECTORY);
  try {
    call('ioctl', fd, GET_SUBVOL_INFO, info);
  } finally {
    closeSync(fd);
  }
  return { latest: info.readBigUInt64LE(GENERATION_OFFSET), atCreation: info.readBigUInt64LE(OTRANSID_OFFSET) };
}
