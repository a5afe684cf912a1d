import { encodeConfiguration } from './configuration.ts';
import type { Entry, HardState, MemberId, Persisted } from './entry.ts';

/**
 * What is to be written behind a log, durably and before it is opened, to make `id` its only member: how a cluster begins, and how one that
 * lost its majority goes on from a survivor. All entries are kept: some that only this member has may have been acknowledged. The others
 * know nothing of it, so the caller sees to it that none of them is ever heard again (the epoch).
 */
export function soleMember(
  id: MemberId,
  { entries, hardState, snapshot }: Persisted,
): { readonly entry: Entry; readonly hardState: HardState } {
  const last = entries.at(-1) ?? snapshot ?? { index: 0, term: 0 };
  // A term of its own: an entry of this name must not exist anywhere else.
  const term = Math.max(last.term, hardState?.term ?? 0) + 1;
  const bytes = encodeConfiguration({ voters: [id], learners: [], outgoingVoters: [] });
  return {
    entry: { index: last.index + 1, term, kind: 'configuration', bytes },
    hardState: { term, vote: id, commit: hardState?.commit ?? 0 },
  };
}
