import { databaseOf, taskIdOf } from '../../../src/model/index.ts';
import { NEW_SERVER, UPGRADED_ENTRY } from '../workload/databases.ts';
import { volumeNamesOf } from '../world/host-volumes.ts';
import type { Invariant } from './invariant.ts';

const name = 'images-open-their-data';

export const imagesOpenTheirData: Invariant = {
  name,
  description: 'a database never starts with the data of another major version',
  observe: (world) => ({
    onContainerEvent: (host, { kind, id }) => {
      const container = kind === 'started' ? host.engine.container(id) : undefined;
      const task = container && world.view()?.get('task', taskIdOf(container.create.Labels) ?? '');
      const template = task && world.view()?.template(task.ServiceID, task.Internal.SpecVersion);
      const database = databaseOf({ Labels: template?.ServiceLabels ?? {} });
      if (container === undefined || database === undefined) return;
      const [volume = ''] = volumeNamesOf(container);
      const isUpgraded = host.data.open(volume).entries.includes(UPGRADED_ENTRY);
      if (isUpgraded !== (database.version === NEW_SERVER.version))
        world.fail(name, `version ${database.version} has started on ${host.name} with other data`);
      else if (isUpgraded) world.count('branch upgraded database started');
    },
  }),
};
