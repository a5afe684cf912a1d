import { formatBytes, plural } from '../base/index.ts';
import { type ClusterStatus, commandOf, type Remedy } from '../contract/index.ts';
import { stackOf } from '../control/index.ts';
import { isJob, nameOf, type OwnHealth, type Permissions, withOwnHealth } from '../model/index.ts';
import type { View } from '../store/index.ts';

/** Names the visible services that fill the disk of a node. The node's condition is the problem, so these are notes. */
export function diskUserWarnings(
  view: View,
  own: OwnHealth | undefined,
  permissions: Permissions | undefined,
): ClusterStatus['Warnings'] {
  const ready = [...view.list('node')].filter(({ Status }) => Status.State === 'ready');
  return ready.flatMap((node) => {
    const { Resource, Users = [] } = withOwnHealth(node, own).Description?.Internal?.DiskPressure ?? {};
    return Users.flatMap(({ ServiceID, Place, Amount }) => {
      const service = view.get('service', ServiceID);
      const Stack = service && stackOf(service);
      if (service === undefined || permissions?.views(Stack) === false) return [];
      const Service = nameOf('service', service);
      const amount = Resource === 'inodes' ? plural(Amount, 'file') : formatBytes(Amount);
      const use = `${Service} has ${amount} on the full disk of ${nameOf('node', node)}`;
      const scope = Stack === undefined ? {} : { Stack };
      if (Place === 'volumes') return { Message: `${use}, in its volumes`, ...scope };
      const inContainers = `${use}, in logs and in files outside its volumes`;
      // The restart of a job would run it again.
      if (isJob(service.Spec)) return { Message: inContainers, ...scope };
      const restart: Remedy = { Kind: 'restart', Service };
      return {
        Message: `${inContainers}; to discard those files, run: ${commandOf(restart)}`,
        Remedies: [restart],
        ...scope,
      };
    });
  });
}
