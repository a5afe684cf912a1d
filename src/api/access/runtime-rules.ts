import { formatList } from '../../base/index.ts';
import { advise, COMMAND, labelValue, nameOf, runcWarning } from '../../model/index.ts';
import { denied } from '../http/errors.ts';
import type { RuleContext } from './rule-context.ts';

/**
 * Keeps an operator from running anything new while a node has a runc with known escapes, which would make them root there. A task can
 * move to any node, so one such node is enough. Restarts, scaling and rollbacks run nothing new, and need no such check.
 */
export function requireHardenedRunc({ permissions, view: read }: Pick<RuleContext, 'permissions' | 'view'>): undefined {
  const view = read();
  // The privilege `containers` leads to root anyway.
  if (permissions.allows('containers')) return;
  if (labelValue(view.cluster()?.Spec ?? {}, 'ruche.limits.old-runc') === 'allow') return;
  const nodes = [...view.list('node')].filter(
    ({ Spec, Description }) => Spec.Availability !== 'drain' && runcWarning(Description?.Internal?.Runc) !== undefined,
  );
  if (nodes.length === 0) return;
  const names = formatList(nodes.map((node) => nameOf('node', node)).sort());
  throw denied(
    advise`the runc of ${names} has known container escapes, so only an administrator can run new code; they can update it as "${COMMAND.doctor}" says there, or trust all operators with: ${{ Kind: 'set-cluster-label', Label: 'ruche.limits.old-runc', Value: 'allow' }}`,
  );
}
