import type { Manager } from '../../src/manager/index.ts';
import type { Config, ConfigId } from '../../src/model/index.ts';
import { replicationError } from '../../src/replication/index.ts';
import { type ManagerOptions, startBenchManager } from '../managers/manager.ts';
import { servePuts } from './put-server.ts';

/**
 * Starts a manager. The bootstrap manager, which is the leader, also serves puts and sends its port to the parent
 * process.
 */
async function run(start: ManagerOptions): Promise<void> {
  const { manager } = await startBenchManager(start);
  if (start.isBootstrap) process.send?.(await servePuts((key, value) => putConfig(manager, key, value)));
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

// Exit if the parent process dies.
process.on('disconnect', () => process.exit());
process.once('message', (start) => void run(start as ManagerOptions)); // Sent by `launchManagers`.
