import type { Manager } from '../../src/manager/index.ts';
import type { Config, ConfigId } from '../../src/model/index.ts';
import { replicationError } from '../../src/replication/index.ts';
import { beginManager, type ManagerStart } from '../managers/manager.ts';
import { servePuts } from './put-server.ts';

/** Answers with the port at which it takes puts, if it is the founder, who leads. */
async function run(start: ManagerStart): Promise<void> {
  const { manager } = await beginManager(start);
  if (start.isFounder) process.send?.(await servePuts((key, value) => putConfig(manager, key, value)));
}

async function putConfig(manager: Manager, key: string, value: Buffer): Promise<void> {
  const object: Config = {
    ID: key as ConfigId,
    Version: { Index: 0 },
    CreatedAt: '',
    UpdatedAt: '',
    Spec: { Name: key, Labels: {}, Data: value.toString('base64') },
    Internal: { Revision: 0 },
  };
  const { applied } = await manager.update(() => ({
    preconditions: [],
    changes: [{ kind: 'put', table: 'config', object, newVersion: true }],
  }));
  if (!applied) throw replicationError('outcome-unknown');
}

// Whoever started it may end without a word.
process.on('disconnect', () => process.exit());
process.once('message', (start) => void run(start as ManagerStart)); // of `launchManagers`
