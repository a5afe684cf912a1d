/** Builds streams for `btrfs receive` by hand, in version 1 of the format that fs/btrfs/send.h defines. */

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

/** CRC-32C without the usual inversions. */
function checksum(bytes: Buffer): number {
  let crc = 0;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0);
  }
  return crc >>> 0;
}

function encodeValue(value: string | number | Buffer): Buffer {
  if (typeof value === 'string') return Buffer.from(value);
  return typeof value === 'number' ? Buffer.from(BigUint64Array.of(BigInt(value)).buffer) : value;
}

export function encodeCommand([name, attributes]: StreamCommand): Buffer {
  const fields = Object.entries(attributes).flatMap(([key, value]) => {
    const bytes = encodeValue(value);
    return [Buffer.from(Uint16Array.of(ATTRIBUTES[key as keyof Attributes], bytes.length).buffer), bytes];
  });
  const command = Buffer.concat([Buffer.alloc(10), ...fields]);
  command.writeUInt32LE(command.length - 10, 0);
  command.writeUInt16LE(COMMANDS[name], 4);
  command.writeUInt32LE(checksum(command), 6);
  return command;
}

export function encodeStream(commands: readonly StreamCommand[]): Buffer {
  return Buffer.concat([Buffer.from('btrfs-stream\0\x01\0\0\0'), ...commands.map(encodeCommand)]);
}
