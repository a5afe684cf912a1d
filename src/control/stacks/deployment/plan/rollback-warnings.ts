/** Warns of what a manual rollback cannot undo, or does a second time. */

import { hasHttpRoutes, isJob, labelValue, restartPolicy, volumesOfSnapshot } from '../../../../model/index.ts';
import { type Warning, warning } from '../../../runtime/write-context.ts';
import type { ServiceChange } from '../revisions/compare.ts';
import { mayHaveConvertedData } from '../revisions/stack-volumes.ts';
import { writtenVolumes } from '../revisions/volume-handover.ts';
import type { ProposedRevision } from './proposed-revision.ts';

export function convertedDataWarnings(
  { view, restores = [] }: ProposedRevision,
  changes: readonly ServiceChange[],
): Warning[] {
  const restored = new Set(restores.flatMap(volumesOfSnapshot));
  return changes
    .filter(({ live }) => !writtenVolumes(live?.Spec).isSubsetOf(restored))
    .filter(({ live, desired }) => live !== undefined && mayHaveConvertedData(view, live, desired))
    .map(({ name }) =>
      warning(
        'data-at-risk',
        name,
        `${name}: another image has written to its volumes, and this one may not be able to read them`,
      ),
    );
}

/**
 * Warns that a rollback which brings back a removed one-shot service runs it again. Its old tasks are gone, so nothing
 * shows that it has already completed.
 */
export function repeatedRunWarnings({ name, action, desired }: ServiceChange): Warning[] {
  if (desired === undefined || (action !== 'create' && action !== 'replace')) return [];
  const { Spec } = desired;
  const mayComplete =
    labelValue(Spec, 'ruche.may-complete') || restartPolicy(Spec.TaskTemplate ?? {}).condition !== 'any';
  if (!mayComplete || isJob(Spec) || hasHttpRoutes(Spec.Labels)) return [];
  return [
    warning('job-repeated', name, `${name}: it is created again; if it sets up or migrates data, it repeats that`),
  ];
}
