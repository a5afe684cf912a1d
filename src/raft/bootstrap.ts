import { encodeConfiguration, type MemberId } from './configuration.ts';
import type { Entry, HardState, Persisted } from './entry.ts';

/**
 * Returns the entry and hard state that make `id` the only member of a cluster. The caller must persist them before
 * opening the log. This both bootstraps a new cluster and implements force-new-cluster after quorum loss.
 *
 * All existing entries are kept, because entries that only this member still has may have been acknowledged. The former
 * members do not learn of the change, so the caller must fence them off with a new epoch.
 */
export function singleMemberBootstrap(
  id: MemberId,
  { entries, hardState, snapshot }: Persisted,
): { readonly entry: Entry; readonly hardState: HardState } {
  const last = entries.at(-1) ?? snapshot ?? { index: 0, term: 0 };
  // Use a new term so that no other log has an entry with this index and term.
  const term = Math.max(last.term, hardState?.term ?? 0) + 1;
  const bytes = encodeConfiguration({ voters: [id], learners: [], outgoingVoters: [] });
  return {
    entry: { index: last.index + 1, term, kind: 'configuration', bytes },
    hardState: { term, vote: id, commit: hardState?.commit ?? 0 },
  };
}
