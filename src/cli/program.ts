import { Command } from 'commander';
import { registerBackup } from './backup.ts';
import { registerDaemon } from './daemon.ts';
import { registerDoctor, registerNetwork } from './doctor.ts';
import { registerExplain } from './explain.ts';
import { registerImage } from './image.ts';
import { registerLab } from './lab.ts';
import { version } from './version.ts';

/** Builds the `ruche` command. docs/reference/cli.md is generated from it. */
export function createProgram(): Command {
  const program = new Command('ruche')
    .description('A container orchestrator compatible with Docker Swarm mode. Manage it with the docker CLI.')
    .version(version, '-v, --version', 'Print the version')
    .enablePositionalOptions()
    .showHelpAfterError('(run with --help for usage)');

  program
    .command('version')
    .description('Print the Ruche, API and Node.js versions')
    .action(() => {
      process.stdout.write(`ruche ${version} (API 1.51, minimum 1.24; Node.js ${process.versions.node})\n`);
    });
  registerDaemon(program);
  registerBackup(program);
  registerDoctor(program);
  registerExplain(program);
  registerImage(program);
  registerLab(program);
  registerNetwork(program);
  return program;
}
