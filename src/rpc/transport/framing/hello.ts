import type { Instant, RucheError } from '../../../base/index.ts';
import { featureLevels } from '../../../model/index.ts';
import { rpcError } from '../../errors.ts';

// hello: | "ruche" | u8 lane | u16 protocol, newest | u16 oldest | u16 feature level, newest | u16 oldest | f64 time | 8 bytes instance |
// Big-endian. Fixed for ever: later versions add at the end, and readers pass over what they do not know.

const MAGIC = Buffer.from('ruche');
export const HELLO_BYTES = 30;

/** Of a first frame: what later versions may add fits. */
export const MAX_HELLO_BYTES = 256;

/**
 * Control carries what is small and urgent, bulk what is large: snapshots, output of tasks, exec, forwarded requests.
 */
export type Lane = 'control' | 'bulk';
export const lanes: readonly Lane[] = ['control', 'bulk'];

/** Which versions a daemon can work with; neighbours overlap. */
export interface VersionRange {
  readonly newest: number;
  readonly oldest: number;
}

export interface Versions {
  /** Of frames and methods. */
  readonly protocol: VersionRange;
  /** Of what clusters can do: the store says which level holds, and it rises when every manager can. */
  readonly featureLevel: VersionRange;
}

/** What each side says first. */
export interface Hello extends Versions {
  readonly lane: Lane;
  /** The sender's wall clock; certificates need both to agree. */
  readonly time: Instant;
  /** Drawn at each start of a daemon, hex: tells a node that came again from another machine with its identity. */
  readonly instance: string;
}

/** Of this daemon. */
export const ownVersions: Versions = {
  protocol: { newest: 1, oldest: 1 },
  featureLevel: { newest: featureLevels.NewestLevel, oldest: featureLevels.OldestLevel },
};

export function encodeHello({ lane, protocol, featureLevel, time, instance }: Hello): Uint8Array {
  const bytes = Buffer.alloc(HELLO_BYTES);
  MAGIC.copy(bytes);
  bytes[5] = lanes.indexOf(lane);
  bytes.writeUInt16BE(protocol.newest, 6);
  bytes.writeUInt16BE(protocol.oldest, 8);
  bytes.writeUInt16BE(featureLevel.newest, 10);
  bytes.writeUInt16BE(featureLevel.oldest, 12);
  bytes.writeDoubleBE(time, 14);
  bytes.write(instance, 22, 8, 'hex');
  return bytes;
}

/** Throws `frame-refused`. */
export function decodeHello(bytes: Buffer): Hello {
  const lane = lanes[bytes[5] ?? lanes.length];
  if (bytes.length < HELLO_BYTES || !bytes.subarray(0, MAGIC.length).equals(MAGIC) || lane === undefined)
    throw rpcError('frame-refused', { problem: 'wrong first bytes' });
  const time = bytes.readDoubleBE(14);
  if (Number.isNaN(new Date(time).getTime())) throw rpcError('frame-refused', { problem: 'a time that is none' });
  return {
    lane,
    protocol: { newest: bytes.readUInt16BE(6), oldest: bytes.readUInt16BE(8) },
    featureLevel: { newest: bytes.readUInt16BE(10), oldest: bytes.readUInt16BE(12) },
    time,
    instance: bytes.toString('hex', 22, HELLO_BYTES),
  };
}

/** Why two daemons can't work together; nothing when they can. */
export function versionConflict(own: Versions, other: Versions): RucheError | undefined {
  return (
    conflict('protocol', own.protocol, other.protocol) ?? conflict('feature', own.featureLevel, other.featureLevel)
  );
}

function conflict(what: string, own: VersionRange, other: VersionRange): RucheError | undefined {
  const isOlder = other.newest < own.oldest;
  if (!isOlder && other.oldest <= own.newest) return undefined;
  return rpcError('peer-version', { what, own: shown(own), other: shown(other), isOlder });
}

const shown = ({ newest, oldest }: VersionRange): string =>
  newest === oldest ? `${newest}` : `${oldest} to ${newest}`;
