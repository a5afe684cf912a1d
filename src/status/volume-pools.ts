import { conversionState, stackOf } from '../control/index.ts';
import { type ClusterProblem, nameOf, type Permissions } from '../model/index.ts';
import type { View } from '../store/index.ts';

/**
 * Returns the problems that ready nodes report about their volume pools.
 *
 * @param showsCause Whether the reader may see all stacks. A cause can name a volume of any of them.
 */
export function poolProblems(view: View, showsCause: boolean): ClusterProblem[] {
  return [...view.list('node')].flatMap((node) => {
    const cause = node.Description?.Internal?.PoolProblem;
    if (cause === undefined || node.Status.State !== 'ready') return [];
    const subject = `the volume pool of ${nameOf('node', node) || node.ID}`;
    return {
      Key: `volume-pool/${node.ID}`,
      Message: `${subject}: ${showsCause ? cause : 'it needs an administrator'}`,
    };
  });
}

/**
 * Names unreadable snapshot records, and the files that a standby does not get as they are. That does not make the cluster degraded.
 *
 * @param showsCause Whether the reader may see all stacks. The file can belong to any of them.
 */
export function poolWarnings(view: View, showsCause: boolean): Array<{ Message: string }> {
  return [...view.list('node')].flatMap((node) => {
    const warning = node.Description?.Internal?.PoolWarning;
    if (warning === undefined || node.Status.State !== 'ready' || !showsCause) return [];
    return { Message: `on ${nameOf('node', node) || node.ID}, ${warning}` };
  });
}

/** Names the nodes that have deleted copies for lack of space within the last hour. */
export function earlyDeletionProblems(view: View): ClusterProblem[] {
  return [...view.list('node')].flatMap((node) => {
    const deleted = node.Description?.Internal?.EarlyDeletion;
    if (deleted === undefined || node.Status.State !== 'ready') return [];
    const what = deleted === 'trash' ? 'its oldest trash' : 'old snapshots';
    const Message = `${nameOf('node', node) || node.ID} has deleted ${what} early, because its disk was nearly full; free up space, or enlarge the disk`;
    return { Key: `early-deletion/${node.ID}`, Message };
  });
}

/** Describes the services whose volumes are not where `ruche.volume.snapshots` wants them. A conversion that only waits has no key. */
export function conversionFindings(
  view: View,
  permissions: Permissions | undefined,
): Array<Omit<ClusterProblem, 'Key'> & { Key?: string }> {
  const claims = [...view.list('volumeRecord')].flatMap(({ Claims }) => Claims);
  const services = new Set(claims.flatMap(({ ServiceID }) => view.get('service', ServiceID) ?? []));
  return [...services].flatMap((service) => {
    const Stack = stackOf(service);
    if (permissions?.views(Stack) === false) return [];
    const conversion = conversionState(view, service);
    const subject = `the change of ruche.volume.snapshots on ${nameOf('service', service)} is not in effect`;
    const owner = Stack === undefined ? {} : { Stack };
    if (conversion.state === 'due')
      return {
        ...owner,
        Message: `${subject} yet: it waits for the node, an update, an availability budget or another volume operation`,
      };
    if (conversion.state !== 'failed') return [];
    // The reason can name a file in the volume.
    const reason = permissions?.operates(Stack) === false ? 'copying its volumes failed' : conversion.reason;
    return {
      ...owner,
      Key: `conversion/${service.ID}`,
      Message: `${subject}: ${reason}; to try again, update the service`,
    };
  });
}
