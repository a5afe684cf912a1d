/** An engine copies the files of an image only into an empty volume. After that, the volume hides those of every later build. */
import { dataNameOf, type Mount, type ServiceSpec } from '../../../../../model/index.ts';
import { type Finding, finding } from '../../../../runtime/write-context.ts';
import { implicitMounts, mayHaveData, mountsOf, targetOf } from '../../../../volumes/records/index.ts';
import { nameOfSpec, servicesOfStack } from '../../revisions/lookup.ts';
import type { ProposedRevision } from '../proposed-revision.ts';
import type { ImagePaths } from './implicit-volumes.ts';

/** Returns the mounts that get the files of the image while they are empty. */
export function seededMounts(spec: ServiceSpec): Mount[] {
  return mountsOf(spec).filter(({ Type, VolumeOptions }) => Type === 'volume' && !VolumeOptions?.NoCopy);
}

/**
 * Asks if a build has changed files that a volume hides. Ruche cannot determine whether they are code, which the release should
 * replace, or the initial state of data, which it must keep. Like Compose, it keeps them.
 */
export function hiddenFileQuestions(
  proposed: ProposedRevision,
  images: ReadonlyMap<string, ImagePaths> | undefined,
): Finding[] {
  const { view, stack, content } = proposed;
  const liveMounts = [...servicesOfStack(view, stack).values()].flatMap(({ Spec }) => mountsOf(Spec));
  // A network volume has no record.
  const isFilled = (mount: Mount) =>
    liveMounts.some(({ Source }) => Source === mount.Source) ||
    [...view.find('volumeRecord', 'volume', dataNameOf(mount))].some((record) => mayHaveData(view, record));
  const questions = content.Services.flatMap(({ Spec }) => {
    const name = nameOfSpec(Spec);
    const changed = images?.get(name)?.withChangedFiles;
    const filled = seededMounts(Spec).filter((mount) => mount.Source && isFilled(mount));
    if (changed === undefined || filled.length === 0) return [];
    if (changed.state === 'unknown') {
      const message = `${name}: it is unknown whether its volumes hide files of the new image (${changed.cause})`;
      return finding('question', 'hidden-files', name, message);
    }
    const hiding = filled.filter((mount) => changed.value.includes(targetOf(mount)));
    return hiding.map((mount) => {
      const path = targetOf(mount);
      const remedy = implicitMounts(Spec).includes(mount)
        ? `if that directory has only code, list it in the label ruche.volume.ignore`
        : 'to use them, build them at another path, and copy them into the volume when the container starts; if they are not needed, add the mount option nocopy';
      const message = `${name}: the new image has other files in ${path}, but the volume ${mount.Source} hides them and keeps its own; ${remedy}`;
      return finding('question', 'hidden-files', name, message);
    });
  });
  return questions;
}
