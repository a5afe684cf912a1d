/** The commands that work on the state, the kernel or the daemon of this machine. The client package does not have them. */
import type { Command } from 'commander';
import { restoreOffline } from './backups/backup.ts';
import { registerMigrate } from './backups/migrate.ts';
import { registerDoctor, registerNetworkDoctor } from './monitoring/doctor.ts';
import { registerLab } from './other/lab.ts';
import { registerDaemon } from './setup/daemon.ts';
import { registerDialStdio } from './shared/connection.ts';
import { cliError } from './shared/errors.ts';

export const nodeCommands = {
  registerDaemon,
  registerDialStdio,
  registerDoctor,
  registerLab,
  registerMigrate,
  registerNetworkDoctor,
  restoreOffline,
};

export type NodeCommands = typeof nodeCommands;

/** Hidden commands that say where to run the real ones. */
export const nodeCommandPlaceholders: NodeCommands = {
  registerDaemon: (program) => addPlaceholders(program, 'daemon', 'teardown', 'stop-containers'),
  registerDialStdio: (program) => addPlaceholders(program, 'dial-stdio'),
  registerDoctor: (program) => addPlaceholders(program, 'doctor'),
  registerLab: (program) => addPlaceholders(program, 'lab'),
  registerMigrate: (program) => addPlaceholders(program, 'migrate'),
  registerNetworkDoctor: (network) => addPlaceholders(network, 'doctor'),
  restoreOffline: () => Promise.reject(cliError('command-needs-node', { name: 'cluster restore --offline' })),
};

function addPlaceholders(parent: Command, ...names: readonly string[]): void {
  for (const name of names)
    parent
      .command(`${name} [arguments...]`, { hidden: true })
      .helpOption(false)
      .allowUnknownOption()
      .action(() => {
        throw cliError('command-needs-node', { name: parent.parent ? `${parent.name()} ${name}` : name });
      });
}
