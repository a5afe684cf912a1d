import { findProxyPortConflict } from '../../../../network/ingress/index.ts';
import { about } from '../../revisions/errors.ts';
import { nameOfSpec } from '../../revisions/lookup.ts';
import type { ProposedRevision } from '../proposed-revision.ts';

/**
 * Refuses a revision that publishes a port of the ingress. This must come before the other checks of ports, because they advise a
 * privilege or an explicit address, and neither can free such a port.
 */
export function checkIngressPorts({ view, content, origin }: ProposedRevision): void {
  // Only a deployment has files that can take the advised line.
  if (origin !== 'deploy') return;
  for (const { Spec } of content.Services)
    about(`service ${nameOfSpec(Spec)}`, () => {
      const conflict = findProxyPortConflict(view, Spec, true);
      if (conflict !== undefined) throw conflict;
    });
}
