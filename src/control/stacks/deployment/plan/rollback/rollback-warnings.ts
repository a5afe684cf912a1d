/** Finds what a manual rollback cannot undo, does a second time, or lacks. */

import {
  containerImageIds,
  imageReferenceOf,
  isJob,
  localImageIds,
  projectDirectories,
  projectImageName,
  type RevisionService,
  volumesOfSnapshot,
} from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { lastOutcomeOf, mayComplete } from '../../../../replicas/state/index.ts';
import { type Finding, finding, findingsAbout, type Warning, warning } from '../../../../runtime/write-context.ts';
import type { ServiceChange } from '../../revisions/compare.ts';
import { mayHaveConvertedData } from '../../revisions/stack-volumes.ts';
import { writtenVolumes } from '../../revisions/volume-handover.ts';
import type { ProposedRevision } from '../proposed-revision.ts';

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
 * Asks before a rollback creates a service that may have completed before, because a seed would overwrite the data. The
 * stack has no result for a version that was replaced before it ended, or that ran before version 0.7.
 */
export function repeatedRunQuestions(view: View, { name, action, desired }: ServiceChange): Finding[] {
  if (desired === undefined || (action !== 'create' && action !== 'replace')) return [];
  const { Spec } = desired;
  if (isJob(Spec) || !mayComplete(Spec) || lastOutcomeOf(view, undefined, desired) !== undefined) return [];
  const message = `${name}: it is created again; if it sets up or migrates data, it repeats that`;
  return [finding('question', 'job-repeated', name, message)];
}

/**
 * Refuses a rollback to an image that the catalog knows to be missing, because the working task would stop first. A backup
 * saves only the images that run, so this is normal after a recovery.
 */
export function missingImageRefusals({ view, stack }: ProposedRevision, changes: readonly ServiceChange[]): Finding[] {
  // The nodes that run an image still have it.
  const running = changes.flatMap(({ live }) =>
    live === undefined ? [] : localImageIds({ ...live.Internal, Spec: live.Spec.TaskTemplate ?? {} }),
  );
  const isAvailable = (nodeId: string) => {
    const status = view.get('node', nodeId)?.ManagerStatus;
    return status !== undefined && status.Reachability !== 'unreachable';
  };
  const isMissing = (id: string) => {
    // An image without an entry is being copied for the first time.
    const copies = view.get('replicatedImage', id)?.Spec.Copies;
    return copies !== undefined && !copies.some(isAvailable) && !running.includes(id);
  };
  const messages = changes.flatMap(({ name, desired }) =>
    (desired === undefined ? [] : imagesOf(desired))
      .filter(({ ids }) => ids.length > 0 && ids.every(isMissing))
      .map(
        ({ reference }) =>
          `no available manager has the image ${reference} of ${name}; bring back a manager that has it, or deploy that version from its source`,
      ),
  );
  return findingsAbout('refusal', stack, { image: messages });
}

/** Returns the image of a service and those with the files of its project. Each has one ID per platform, or none if it has a registry. */
function imagesOf({ Spec, Pin }: RevisionService): Array<{ reference: string; ids: readonly string[] }> {
  const task = Spec.TaskTemplate ?? {};
  const ids = containerImageIds({ Spec: task, ...(Pin && { Image: { State: 'pinned', Pin } }) });
  const directories = projectDirectories(task).map(({ Path, Image }) => ({
    reference: projectImageName(Path),
    ids: Image === undefined ? [] : [Image],
  }));
  return [{ reference: imageReferenceOf(Spec), ids }, ...directories];
}
