import { changedFilesByService, describeChangedFile, haveSameContainers } from '../../../../../model/index.ts';
import { finding } from '../../../../runtime/write-context.ts';
import { hasPin, specFor } from '../../revisions/compare.ts';
import { nameOfSpec, servicesOfStack } from '../../revisions/lookup.ts';
import { type ProposedRevision, withFindings } from '../proposed-revision.ts';

/** Warns before a deployment replaces tasks that have written to a single mounted file, while the user can still copy it. */
export function withChangedFileWarnings(proposed: ProposedRevision): ProposedRevision {
  const { view, stack, content } = proposed;
  const changedFiles = changedFilesByService(view.list('node'));
  const liveServices = servicesOfStack(view, stack);
  const warnings = content.Services.flatMap((desired) => {
    const name = nameOfSpec(desired.Spec);
    const live = liveServices.get(name);
    const path = live && changedFiles.get(live.ID);
    if (live === undefined || path === undefined) return [];
    const keepsTasks = haveSameContainers(live.Spec, specFor(live, desired)) && hasPin(live, desired);
    return keepsTasks ? [] : finding('question', 'data-at-risk', name, describeChangedFile(name, path));
  });
  return withFindings(proposed, warnings);
}
