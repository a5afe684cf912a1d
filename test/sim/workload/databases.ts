/** The upgrade of a database to a new major version. */
import {
  changedDatabases,
  type DatabaseInputs,
  type DeploymentPlan,
  databaseQueries,
} from '../../../src/control/index.ts';
import { databaseOf } from '../../../src/model/index.ts';
import type { ScenarioEvent } from '../plan/plan.ts';
import type { StackAction } from '../plan/request.ts';
import { imageReference } from '../world/images.ts';
import type { World } from '../world/world.ts';
import { DATA_STACK, databaseParams, LEDGER } from './data.ts';

const OLD_SERVER = { name: 'PostgreSQL', version: '15' } as const;
export const NEW_SERVER = { name: 'PostgreSQL', version: '18' } as const;
/** A volume has this entry if its data is in the format of `NEW_SERVER`. */
export const UPGRADED_ENTRY = -1;

/** Reads the versions from the disks, as the API handler of a deployment does. */
export function examineDatabases(world: World, { proposed, submission }: DeploymentPlan): DatabaseInputs {
  const changes = changedDatabases(proposed, submission.changes).flatMap((change) => {
    const server = databaseOf(change.desired.Spec);
    return server === undefined ? [] : { change, server };
  });
  const queries = changes.flatMap(({ change, server }) => databaseQueries(proposed, change, server));
  const found = queries.flatMap(({ service, nodeId, volume, target }) => {
    const entries = world.data.reach(nodeId)?.data.volumes.get(volume.Name)?.entries;
    if (entries === undefined) return [];
    return { service, directory: target, server: entries.includes(UPGRADED_ENTRY) ? NEW_SERVER : OLD_SERVER };
  });
  const unreachable = queries.filter(({ nodeId }) => world.data.reach(nodeId) === undefined);
  const unread = new Map(unreachable.map(({ service }) => [service, 'its node does not respond']));
  return { servers: new Map(changes.map(({ change, server }) => [change.name, server])), found, unread };
}

/** A database with a client is upgraded, and the user later returns to the old version. `trouble` happens in between. */
export function upgradeAndReturn(hasStandby: boolean, trouble: readonly ScenarioEvent[]): ScenarioEvent[] {
  const release = (database: string, build: number): StackAction => ({
    kind: 'deploy',
    stack: DATA_STACK,
    services: [
      {
        key: 'db',
        params: { ...databaseParams, image: imageReference('steady', build), health: 'cmd' },
        volume: `${LEDGER}1`,
        database,
        hasStandby,
      },
      { key: 'web', params: { ...databaseParams, volume: 'none' }, after: 'db' },
    ],
    upgradesData: build > 0,
  });
  return [
    { atMs: 500, stack: release(OLD_SERVER.version, 0) },
    // The databases write entries only in a scenario with a data action.
    { atMs: 1_000, data: { kind: 'backup', host: '', slot: 1 } },
    { atMs: 25_000, data: { kind: 'move', host: 'worker1', slot: 1 } },
    { atMs: 60_000, stack: release(NEW_SERVER.version, 1) },
    ...trouble.map((event) => ({ ...event, atMs: 60_000 + event.atMs })),
    // The plan refuses this, unless the upgrade has failed.
    { atMs: 130_000, stack: release(OLD_SERVER.version, 0) },
    { atMs: 140_000, stack: { kind: 'rollback', stack: DATA_STACK, withData: true } },
  ];
}
