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
    const reason = permissions?.operates(Stack) === false ? 'converting its volumes failed' : conversion.reason;
    return {
      ...owner,
      Key: `conversion/${service.ID}`,
      Message: `${subject}: ${reason}; to try again, update the service`,
    };
  });
}
