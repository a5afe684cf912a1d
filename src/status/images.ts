import { formatList } from '../base/index.ts';
import type { CatalogImage, ClusterStatus } from '../contract/index.ts';
import { availableManagers, currentImages, type ImageUse, managersWithCopy, neededImages } from '../control/index.ts';
import {
  advise,
  type ClusterProblem,
  equalCanonical,
  type ImageUpload,
  nameOf,
  type Permissions,
  toMessage,
} from '../model/index.ts';
import { stackCountsFor, type View } from '../store/index.ts';

type Uses = ReadonlyMap<string, readonly ImageUse[]>;

export function visibleUses(view: View, permissions: Permissions | undefined): Uses {
  const isVisible = ({ stack }: ImageUse) => permissions?.viewsImagesOf(stack) ?? true;
  return new Map(Array.from(neededImages(view), ([id, uses]) => [id, uses.filter(isVisible)]));
}

/** Lists the uploaded names, and the other images that services need, as far as the permissions cover their stacks. */
export function catalogImages(view: View, permissions?: Permissions): CatalogImage[] {
  const uses = visibleUses(view, permissions);
  const images = [...view.list('imageUpload')]
    .filter(({ Spec: { Stack } }) => Stack === undefined || (permissions?.viewsImagesOf(Stack) ?? true))
    .flatMap(({ Spec, Internal: { Uploader } }) => {
      const hasOtherGrants = Uploader !== undefined && !equalCanonical(Uploader.Grants, permissions?.grants);
      const entries = describeUpload(view, Spec, uses);
      return hasOtherGrants ? entries.map((entry) => ({ ...entry, HasOtherGrants: true })) : entries;
    });
  const uploaded = new Set(images.map(({ ID }) => ID));
  for (const [ID, all] of uses) {
    if (uploaded.has(ID)) continue;
    for (const [Stack, inStack] of Map.groupBy(all, ({ stack }) => stack)) {
      const Name = inStack[0]?.reference ?? ID;
      images.push({ Name, ...(Stack && { Stack }), Origin: 'node', ID, ...describeCopies(view, ID, inStack) });
    }
  }
  return images.sort((a, b) => (a.Stack ?? '').localeCompare(b.Stack ?? '') || a.Name.localeCompare(b.Name));
}

export function describeUpload(view: View, { Name, Stack, Images }: ImageUpload['Spec'], uses: Uses): CatalogImage[] {
  return Images.map((image) => ({
    Name,
    ...(Stack && { Stack }),
    Origin: 'upload',
    ...image,
    ...describeCopies(view, image.ID, uses.get(image.ID) ?? []),
  }));
}

function describeCopies(view: View, id: string, uses: readonly ImageUse[]) {
  const image = view.get('replicatedImage', id);
  const { Platform, SizeBytes, Failures = [] } = image?.Spec ?? {};
  return {
    ...(Platform !== undefined && SizeBytes !== undefined && { Platform, SizeBytes }),
    Copies: managersWithCopy(view, image)
      .map((node) => nameOf('node', node))
      .sort(),
    Failures: availableManagers(view).flatMap((node) =>
      Failures.filter(({ NodeID }) => NodeID === node.ID).map(({ Reason }) => ({ Node: nameOf('node', node), Reason })),
    ),
    Services: [...new Set(uses.map(({ service }) => service))].sort(),
  };
}

type Warnings = ClusterStatus['Warnings'];

/**
 * Describes the needed images that have fewer than two copies, for `ruche status`.
 *
 * @returns `problems` are failures that degrade the cluster. `warnings` are images that have one copy without a failure, and
 *   missing images that no service runs. Those are normal after a recovery, because a backup saves only the images that run.
 */
export function imageWarnings(
  view: View,
  permissions?: Permissions,
): { problems: ClusterProblem[]; warnings: Warnings } {
  const problems: ClusterProblem[] = [];
  const singles: CatalogImage[] = [];
  const failedCopies: CatalogImage[] = [];
  const missingEarlier: CatalogImage[] = [];
  let current: ReadonlyMap<string, string> | undefined;
  for (const image of catalogImages(view, permissions)) {
    const { Name, Stack, ID, Copies, Failures, Services } = image;
    // The next deployment of a preview replaces a lost image, and its services report a missing one.
    if (!stackCountsFor(view, Stack, 'health')) continue;
    // An image without an entry is being copied for the first time.
    if (Services.length === 0 || Copies.length > 1 || view.get('replicatedImage', ID) === undefined) continue;
    if (Copies.length === 1) {
      (Failures.length > 0 ? failedCopies : singles).push(image);
      continue;
    }
    current ??= currentImages(view);
    if (!current.has(ID)) {
      missingEarlier.push(image);
      continue;
    }
    const advice = 'bring back a node that has it, or build or upload it again and update the service with --force';
    const Message = `image ${Name} of ${formatList(Services)} has no copy on an available manager${causeOf(image)}: ${advice}`;
    problems.push({ Message, Key: `image/${Stack ?? ''}/${ID}`, ...(Stack !== undefined && { Stack }) });
  }
  return {
    problems: [...problems, ...failedCopyProblems(failedCopies)],
    warnings: [...singleCopyWarnings(view, singles, permissions), ...rollbackWarnings(missingEarlier)],
  };
}

/** Returns why a manager has no copy of an image, in parentheses, or an empty string if none has failed. */
function causeOf({ Failures: [failure] }: CatalogImage): string {
  return failure === undefined ? '' : ` (${failure.Node}: ${failure.Reason})`;
}

/** Describes images that have one copy each. */
function describeSingleCopies(images: readonly CatalogImage[]): string {
  const names = [...new Set(images.map(({ Name }) => Name))];
  const holders = [...new Set(images.flatMap(({ Copies }) => Copies))].sort();
  const subject = names.length === 1 ? `image ${names[0]} has` : `images ${formatList(names)} have`;
  return `${subject} only one copy, on ${holders.join(' or ')}`;
}

/** Returns one problem for each stack. A full disk affects the images of all its revisions, and should cause one notification. */
function failedCopyProblems(failed: readonly CatalogImage[]): ClusterProblem[] {
  const byStack = Map.groupBy(failed, ({ Stack }) => Stack);
  return Array.from(byStack, ([Stack, images]) => {
    const [cause] = images.map(causeOf);
    const Message = `${describeSingleCopies(images)}${cause}`;
    return { Message, Key: `image/${Stack ?? ''}/copies`, ...(Stack !== undefined && { Stack }) };
  });
}

/**
 * Returns one warning for all stacks, because every image has one copy in a cluster with one manager. A user who may read only some
 * stacks gets one for each, because the API withholds warnings without a stack from that user.
 */
function singleCopyWarnings(
  view: View,
  singles: readonly CatalogImage[],
  permissions: Permissions | undefined,
): Warnings {
  const advice =
    availableManagers(view).length === 1 ? 'add managers, or use a registry' : advise`see "${{ Kind: 'list-images' }}"`;
  const isMerged = permissions?.viewsAllStacks !== false && singles.some(({ Stack }) => Stack !== singles[0]?.Stack);
  const groups = Map.groupBy(singles, ({ Stack }) => (isMerged ? undefined : Stack));
  return Array.from(groups, ([Stack, images]) => ({
    ...toMessage(advise`${describeSingleCopies(images)}: ${advice}`),
    ...(Stack && { Stack }),
  }));
}

/** Returns one warning for each stack. */
function rollbackWarnings(missing: readonly CatalogImage[]): Warnings {
  const byStack = Map.groupBy(missing, ({ Stack }) => Stack);
  return Array.from(byStack, ([Stack, images]) => {
    const names = formatList([...new Set(images.map(({ Name }) => Name))]);
    const Message = `no available manager has ${names}, which no service runs now; to return to such a version, deploy it from its source`;
    return { Message, ...(Stack && { Stack }) };
  });
}
