import { compareText, type Instant, sanitizeLine } from '../../../base/index.ts';
import { equalCanonical, type ImageDescription, type NodeId } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { initialMeta } from '../../runtime/write-context.ts';
import { unchanged } from '../../runtime/writes.ts';

const MAX_REASON_CHARACTERS = 400;

/** What a manager reports about its own copy of an image. */
export type CopyReport =
  { readonly kind: 'stored'; readonly image: ImageDescription } | { readonly kind: 'failed'; readonly reason: string };

/** Returns the transaction that records a manager's report, or undefined if the catalog already has it. */
export function recordCopy(
  view: View,
  id: string,
  nodeId: NodeId,
  report: CopyReport,
  now: Instant,
): Transaction | undefined {
  const stored = view.get('replicatedImage', id);
  const isOtherNode = (other: NodeId) => other !== nodeId && view.get('node', other) !== undefined;
  const Copies = stored?.Spec.Copies.filter(isOtherNode) ?? [];
  const Failures = stored?.Spec.Failures.filter(({ NodeID }) => isOtherNode(NodeID)) ?? [];
  if (report.kind === 'stored') Copies.push(nodeId);
  else Failures.push({ NodeID: nodeId, Reason: sanitizeLine(report.reason).slice(0, MAX_REASON_CHARACTERS) });
  const Spec = {
    ...stored?.Spec,
    ...(report.kind === 'stored' && { Platform: report.image.Platform, SizeBytes: report.image.SizeBytes }),
    // The order is fixed, so that a repeated report changes nothing.
    Copies: Copies.sort(),
    Failures: Failures.sort((a, b) => compareText(a.NodeID, b.NodeID)),
  };
  if (stored !== undefined && equalCanonical(stored.Spec, Spec)) return undefined;
  const object = { ...(stored ?? { ID: id, ...initialMeta(view, now), Internal: { Revision: 0 } }), Spec };
  return {
    preconditions: [stored ? unchanged('replicatedImage', stored) : { kind: 'absent', table: 'replicatedImage', id }],
    changes: [{ kind: 'put', table: 'replicatedImage', object }],
  };
}
