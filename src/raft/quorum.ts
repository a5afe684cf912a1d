import type { Configuration, MemberId } from './configuration.ts';

/** Returns the highest index that a quorum has. A joint configuration requires a majority of each half. */
export function quorumIndex(configuration: Configuration, matchOf: (id: MemberId) => number): number {
  const { voters, outgoingVoters } = configuration;
  const incoming = majorityIndex(voters, matchOf);
  return outgoingVoters.length === 0 ? incoming : Math.min(incoming, majorityIndex(outgoingVoters, matchOf));
}

function majorityIndex(voters: readonly MemberId[], matchOf: (id: MemberId) => number): number {
  if (voters.length === 0) return 0;
  const matches = voters.map(matchOf).sort((a, b) => b - a);
  return matches[Math.floor(voters.length / 2)] ?? 0;
}

/** Returns whether the members that satisfy `predicate` form a quorum. A configuration without voters has no quorum. */
export function hasQuorum(configuration: Configuration, predicate: (id: MemberId) => boolean): boolean {
  return quorumIndex(configuration, (id) => (predicate(id) ? 1 : 0)) === 1;
}

export type VoteResult = 'won' | 'lost' | 'pending';

/** Tallies the votes received so far. */
export function voteResult(configuration: Configuration, votes: ReadonlyMap<MemberId, boolean>): VoteResult {
  if (hasQuorum(configuration, (id) => votes.get(id) === true)) return 'won';
  return hasQuorum(configuration, (id) => votes.get(id) !== false) ? 'pending' : 'lost';
}
