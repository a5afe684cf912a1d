import { assert } from '../base/index.ts';

/**
 * Identifies a member of the cluster. The identity is tied to the member's log: a host that lost its log has forgotten
 * its votes and acknowledgments, and must be removed before it can join again.
 */
export type MemberId = string;

/**
 * The membership of the cluster. A configuration takes effect as soon as its entry is in a member's log, committed or
 * not (thesis, 4.1). It is reverted if that entry is overwritten.
 */
export interface Configuration {
  /** The members whose quorum elects leaders and commits entries. */
  readonly voters: readonly MemberId[];
  /** The members that receive the log but do not vote. */
  readonly learners: readonly MemberId[];
  /** The old voters of a joint configuration (thesis, 4.3). If there are any, a quorum of them is also required. */
  readonly outgoingVoters: readonly MemberId[];
}

/** The configuration of a joining member that has not received any entries yet. */
export const EMPTY_CONFIGURATION: Configuration = { voters: [], learners: [], outgoingVoters: [] };

export function isJoint(configuration: Configuration): boolean {
  return configuration.outgoingVoters.length > 0;
}

/** Returns whether the member is a voter in either half of the configuration. */
export function isVoter(configuration: Configuration, id: MemberId): boolean {
  return configuration.voters.includes(id) || configuration.outgoingVoters.includes(id);
}

export function isMember(configuration: Configuration, id: MemberId): boolean {
  return isVoter(configuration, id) || configuration.learners.includes(id);
}

/** Returns all members without duplicates, in a deterministic order. */
export function membersOf({ voters, learners, outgoingVoters }: Configuration): readonly MemberId[] {
  return [...new Set([...voters, ...outgoingVoters, ...learners])];
}

const FORMAT_VERSION = 1;

// Format: UTF-8 JSON { version, voters, learners, outgoingVoters }. These entries are rare and small, so readability
// matters more than size.
export function encodeConfiguration({ voters, learners, outgoingVoters }: Configuration): Uint8Array {
  return new TextEncoder().encode(JSON.stringify({ version: FORMAT_VERSION, voters, learners, outgoingVoters }));
}

/** The bytes come from a leader and an intact log, so any other shape is a bug and throws. */
export function decodeConfiguration(bytes: Uint8Array): Configuration {
  const decoded: Partial<Configuration> & { readonly version?: unknown } = JSON.parse(new TextDecoder().decode(bytes));
  const { version, voters, learners, outgoingVoters } = decoded;
  assert(version === FORMAT_VERSION, 'unsupported configuration format version', { version });
  assert(voters && learners && outgoingVoters, 'a configuration must list its members', { decoded });
  return { voters, learners, outgoingVoters };
}
