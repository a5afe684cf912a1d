import { formatList, unreachable } from '../../base/index.ts';
import type { Problem } from '../../contract/index.ts';
import { isDirty, isKnownToRun } from '../../control/replicas/tasks/index.ts';
import {
  advise,
  type Explanation,
  imageReferenceOf,
  labelValue,
  nameOf,
  pinDigest,
  type Remedy,
  type Service,
  type ServiceImage,
  type Task,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { hintFields } from './hints.ts';

const MAX_LISTED_IMAGES = 5;

/** Describes what the image tag of a service stands for, in one line. */
export function describeImage({ Spec }: Service, image: ServiceImage): string {
  const reference = imageReferenceOf(Spec);
  switch (image.State) {
    case 'resolving':
      return `${reference}, which the managers are resolving`;
    case 'pinned':
      return `${reference}, pinned to ${pinDigest(image.Pin)} from the ${image.Pin.Source}`;
    case 'unresolved':
      return `${reference}, which each node resolves itself, because no manager could: ${image.Reason}`;
    case 'listed':
      return reference;
    default:
      return unreachable(image);
  }
}

/**
 * Returns the reasons why the replicas of a service may not run the image that its tag stands for, most important first.
 * Reads the service's tasks only if its image is not pinned.
 */
export function imageProblems(view: View, service: Service): Problem[] {
  const { Image, ImageWatchError } = service.Internal;
  const reference = imageReferenceOf(service.Spec);
  const force: Remedy = { Kind: 'resolve-image', Service: nameOf('service', service) };
  const problems: Problem[] = [];
  const add = (Message: string, hint: Explanation, Count: number) =>
    problems.push({ Reason: 'image', Message, ...hintFields(hint), Current: true, Count });
  if (Image?.State === 'pinned' && Image.Warning !== undefined)
    add(Image.Warning, advise`To resolve the tag again, run "${force}".`, 0);
  if (Image?.State === 'unresolved') {
    const cause = advise`No manager could resolve the tag (${Image.Reason}), so each node did. Fix that, and run "${force}".`;
    const tasks = [...view.tasksOfService(service.ID)].filter(
      (task) => isKnownToRun(view, task) && !isDirty(view, service, task),
    );
    const differing = findDifferingTasks(view, tasks);
    if (differing.length > 0)
      add(
        `the replicas run different images for ${reference}: ${describeImages(view, differing)}`,
        cause,
        differing.length,
      );
    const warnings = tasks.flatMap(({ Status }) => Status.ContainerStatus?.ImageWarning ?? []);
    if (warnings[0] !== undefined) add(warnings[0], cause, warnings.length);
  }
  if (ImageWatchError !== undefined && labelValue(service.Spec, 'ruche.image.watch') !== undefined)
    add(`cannot check ${reference} for updates: ${ImageWatchError}`, 'The leader keeps trying.', 0);
  return problems;
}

const imageIdOf = ({ Status }: Task) => Status.ContainerStatus?.ImageID;

/** Returns the tasks of each architecture that has several images. One tag has another image for each architecture. */
function findDifferingTasks(view: View, tasks: readonly Task[]): readonly Task[] {
  const reported = tasks.filter((task) => imageIdOf(task) !== undefined);
  const architectureOf = ({ NodeID = '' }: { NodeID?: string }) =>
    view.get('node', NodeID)?.Description?.Platform?.Architecture;
  return [...Map.groupBy(reported, architectureOf).values()]
    .filter((group) => new Set(group.map(imageIdOf)).size > 1)
    .flat();
}

/** Returns a text such as `0123456789ab on node1 and node2; ba9876543210 on node3`. */
function describeImages(view: View, tasks: readonly Task[]): string {
  const hostOf = ({ NodeID = '' }: { NodeID?: string }) => {
    const node = view.get('node', NodeID);
    return (node && nameOf('node', node)) || NodeID;
  };
  const parts = Array.from(Map.groupBy(tasks, imageIdOf), ([id = '', group]) => {
    const shortId = id.replace('sha256:', '').slice(0, 12);
    return `${shortId} on ${formatList([...new Set(group.map(hostOf))].sort())}`;
  });
  return parts.sort().slice(0, MAX_LISTED_IMAGES).join('; ');
}
