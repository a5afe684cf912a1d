import type { Instant, RucheError } from '../../../base/index.ts';
import { featureLevels } from '../../../model/index.ts';
import { protocolError, rpcError } from '../../errors.ts';

// hello: | "ruche" | u8 channel | u16 newest protocol | u16 oldest | u16 newest feature level | u16 oldest |
//        | f64 time | 8 bytes instance |
// The fields are big-endian. This layout never changes, but later versions may append fields that older ones ignore.

const MAGIC = Buffer.from('ruche');
const HELLO_BYTES = 30;

/** The size limit of a hello frame, which leaves space for fields of later versions. */
export const MAX_HELLO_BYTES = 256;

/** `control` carries small, urgent messages. `bulk` carries snapshots, task logs, exec and forwarded requests. */
export type ChannelKind = 'control' | 'bulk';
const channelKinds: readonly ChannelKind[] = ['control', 'bulk'];

/** The versions that a daemon supports. The ranges of consecutive releases overlap. */
export interface VersionRange {
  readonly newest: number;
  readonly oldest: number;
}

export interface Versions {
  /** The version of the framing and the methods. */
  readonly protocol: VersionRange;
  /** The supported feature levels. The active level in the store rises once every manager supports a higher one. */
  readonly featureLevel: VersionRange;
}

/** The first frame that each side sends. */
export interface Hello extends Versions {
  readonly channel: ChannelKind;
  /** The sender's wall clock time. Certificate validation requires the two clocks to agree. */
  readonly time: Instant;
  /** A random hex ID for each daemon start. It distinguishes a reconnect from another host with the same identity. */
  readonly instance: string;
}

/** The versions that this daemon supports. */
export const localVersions: Versions = {
  protocol: { newest: 2, oldest: 2 },
  featureLevel: { newest: featureLevels.NewestLevel, oldest: featureLevels.OldestLevel },
};

export function encodeHello({ channel, protocol, featureLevel, time, instance }: Hello): Uint8Array {
  const bytes = Buffer.alloc(HELLO_BYTES);
  MAGIC.copy(bytes);
  bytes[5] = channelKinds.indexOf(channel);
  bytes.writeUInt16BE(protocol.newest, 6);
  bytes.writeUInt16BE(protocol.oldest, 8);
  bytes.writeUInt16BE(featureLevel.newest, 10);
  bytes.writeUInt16BE(featureLevel.oldest, 12);
  bytes.writeDoubleBE(time, 14);
  bytes.write(instance, 22, 8, 'hex');
  return bytes;
}

/** Throws `protocol-violation` if the bytes are not a valid hello. */
export function decodeHello(bytes: Buffer): Hello {
  const channel = channelKinds[bytes[5] ?? channelKinds.length];
  if (bytes.length < HELLO_BYTES || !bytes.subarray(0, MAGIC.length).equals(MAGIC) || channel === undefined)
    throw protocolError('invalid hello frame');
  const time = bytes.readDoubleBE(14);
  if (Number.isNaN(new Date(time).getTime())) throw protocolError('invalid time in hello frame');
  return {
    channel,
    protocol: { newest: bytes.readUInt16BE(6), oldest: bytes.readUInt16BE(8) },
    featureLevel: { newest: bytes.readUInt16BE(10), oldest: bytes.readUInt16BE(12) },
    time,
    instance: bytes.toString('hex', 22, HELLO_BYTES),
  };
}

/** Returns an error if the two daemons have no version in common. */
export function versionConflict(local: Versions, other: Versions): RucheError | undefined {
  return (
    conflict('protocol', local.protocol, other.protocol) ?? conflict('feature', local.featureLevel, other.featureLevel)
  );
}

function conflict(what: string, local: VersionRange, other: VersionRange): RucheError | undefined {
  const isOlder = other.newest < local.oldest;
  if (!isOlder && other.oldest <= local.newest) return undefined;
  return rpcError('peer-version', { what, local: formatRange(local), other: formatRange(other), isOlder });
}

const formatRange = ({ newest, oldest }: VersionRange): string =>
  newest === oldest ? `${newest}` : `${oldest} to ${newest}`;
