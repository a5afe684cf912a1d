/** Builds streams for `btrfs receive` by hand, in version 1 of the format that fs/btrfs/send.h defines. */
import { encodeCommand as encodeFrame } from '../../src/volumes/pool/send-stream.ts';

const COMMANDS = {
  subvol: 1,
  snapshot: 2,
  mkfile: 3,
  mkdir: 4,
  mknod: 5,
  symlink: 8,
  rename: 9,
  link: 10,
  unlink: 11,
  write: 15,
  clone: 16,
  end: 21,
};
const ATTRIBUTES = {
  uuid: 1,
  ctransid: 2,
  ino: 3,
  mode: 5,
  rdev: 8,
  path: 15,
  pathTo: 16,
  pathLink: 17,
  offset: 18,
  data: 19,
  cloneUuid: 20,
  cloneCtransid: 21,
  clonePath: 22,
  cloneOffset: 23,
  cloneLength: 24,
};

type Attributes = Partial<Record<keyof typeof ATTRIBUTES, string | number | Buffer>>;
export type StreamCommand = readonly [keyof typeof COMMANDS, Attributes];

function encodeValue(value: string | number | Buffer): Buffer {
  if (typeof value === 'string') return Buffer.from(value);
  return typeof value === 'number' ? Buffer.from(BigUint64Array.of(BigInt(value)).buffer) : value;
}

export function encodeCommand([name, attributes]: StreamCommand): Buffer {
  const fields = Object.entries(attributes).map(
    ([key, value]) => [ATTRIBUTES[key as keyof Attributes], encodeValue(value)] as const,
  );
  return encodeFrame(COMMANDS[name], fields);
}

export function encodeStream(commands: readonly StreamCommand[]): Buffer {
  return Buffer.concat([Buffer.from('btrfs-stream\0\x01\0\0\0'), ...commands.map(encodeCommand)]);
}
