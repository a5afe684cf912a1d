import {
  containerImageIds,
  isCloneOutcome,
  parentStackOf,
  pinOf,
  projectDirectories,
  projectImageName,
  type RevisionContent,
  type ServiceSpec,
  STACK_LABEL,
  type TaskTemplate,
  taskStateOrder,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/** A reason to keep an image. */
export interface ImageUse {
  /** The image as the spec names it. */
  readonly reference: string;
  /** The IDs of the image, one for each platform, if it has no registry. Otherwise the list is empty. */
  readonly ids: readonly string[];
  /** The digest that the tag is pinned to, if the image comes from a registry. */
  readonly digest: string | undefined;
  /** The name of the service. */
  readonly service: string;
  readonly stack: string | undefined;
}

/**
 * Returns every use of an image that the cluster must be able to run. This is the only definition of "needed": managers
 * replicate these images, and nothing removes them. To keep images for another purpose, yield their uses here.
 *
 * It scans all task templates and stack revisions, so it must not run for every commit.
 *
 * @param ignoredRevisions The IDs of stack revisions whose uses are left out.
 */
export function* imageUses(view: View, ignoredRevisions?: ReadonlySet<string>): Iterable<ImageUse> {
  for (const template of view.list('template')) {
    const service = view.get('service', template.ServiceID);
    if (service === undefined) continue;
    const { SpecVersion, PreviousSpecVersion } = service.Internal;
    const isCurrentOrRollbackTarget = [SpecVersion, PreviousSpecVersion].includes(template.SpecVersion);
    if (!isCurrentOrRollbackTarget && !hasActiveTask(view, template)) continue;
    yield* usesOf(service.Spec, template);
  }
  // A stack can return to any revision that it keeps, and to one in the trash.
  const kept = [...view.list('stackRevision')]
    .filter(({ ID }) => !ignoredRevisions?.has(ID))
    .map(({ Internal }) => Internal.Content);
  const trashed = [...view.list('trashedObject')].flatMap(({ Internal: { Item } }) =>
    Item.Kind === 'revision' ? Item.Content : [],
  );
  for (const content of [...kept, ...trashed]) yield* usesOfRevision(content);
  // A release needs all its builds after its rehearsal, including those that the clone does not run.
  for (const { Spec, Status } of view.list('clone'))
    for (const { Service, Reference, Pin } of isCloneOutcome(Status.State) ? [] : (Spec.Release?.Builds ?? [])) {
      const ids = (Pin.Images ?? []).map(({ ID }) => ID);
      yield { reference: Reference, ids, digest: undefined, service: Service, stack: Spec.Stack };
    }
}

/** Returns the images that a rollback to a revision would run. */
export function* usesOfRevision({ Services }: Pick<RevisionContent, 'Services'>): Iterable<ImageUse> {
  for (const { Spec, Pin } of Services)
    yield* usesOf(Spec, { Spec: Spec.TaskTemplate ?? {}, ...(Pin && { Image: { State: 'pinned', Pin } }) });
}

function* usesOf(
  { Name = '', Labels }: ServiceSpec,
  template: Pick<TaskTemplate, 'Spec' | 'Image'>,
): Iterable<ImageUse> {
  const reference = template.Spec.ContainerSpec?.Image ?? '';
  const pin = pinOf(template.Image);
  const digest = pin?.Source === 'registry' ? pin.Digest : undefined;
  const user = { service: Name, stack: Labels?.[STACK_LABEL] };
  yield { reference, ids: containerImageIds(template), digest, ...user };
  for (const { Path, Image } of projectDirectories(template.Spec))
    if (Image !== undefined) yield { reference: projectImageName(Path), ids: [Image], digest: undefined, ...user };
}

/** An older version still has tasks while an update is in progress or paused. */
export function hasActiveTask(view: View, { ServiceID, SpecVersion }: TaskTemplate): boolean {
  for (const { Internal, Status } of view.tasksOfService(ServiceID))
    if (Internal.SpecVersion === SpecVersion && taskStateOrder[Status.State] <= taskStateOrder.running) return true;
  return false;
}

/** Returns the uses of the images without a registry, by image ID. */
export function neededImages(view: View): ReadonlyMap<string, readonly ImageUse[]> {
  const needed = new Map<string, ImageUse[]>();
  for (const use of imageUses(view))
    for (const id of use.ids) {
      const uses = needed.get(id);
      if (uses === undefined) needed.set(id, [use]);
      else uses.push(use);
    }
  return needed;
}

/** Returns the IDs of the images that every manager should have: the needed ones, and those with an uploaded name. */
export function imagesToReplicate(view: View): ReadonlySet<string> {
  const ids = new Set(neededImages(view).keys());
  for (const upload of view.list('imageUpload')) for (const { ID } of upload.Spec.Images) ids.add(ID);
  return ids;
}

/**
 * Returns the IDs of the images without a registry that a stack has uploaded or uses. A preview also has those of its stack and of
 * the other previews, so all of them share their layers and one limit.
 */
export function imagesOfStack(view: View, stack: string): ReadonlySet<string> {
  const ids = new Set<string>();
  const parent = parentStackOf(stack);
  const isIncluded = (owner: string | undefined) =>
    parent === undefined ? owner === stack : (parentStackOf(owner) ?? owner) === parent;
  for (const use of imageUses(view)) if (isIncluded(use.stack)) for (const id of use.ids) ids.add(id);
  for (const { Spec } of view.list('imageUpload'))
    if (isIncluded(Spec.Stack)) for (const { ID } of Spec.Images) ids.add(ID);
  return ids;
}
