import { Command } from 'commander';
import { messageOf } from '../base/index.ts';
import { registerBackup } from './backup.ts';
import { registerDaemon } from './daemon.ts';
import { registerDoctor, registerNetwork } from './doctor.ts';
import { registerExplain } from './explain.ts';
import { registerImage } from './image.ts';
import { registerLab } from './lab.ts';
import { version } from './version.ts';

const program = new Command('ruche')
  .description('Docker Swarm mode, taken further. Drive it with the docker CLI.')
  .version(version, '-v, --version', 'print the version')
  .enablePositionalOptions()
  .showHelpAfterError('(ruche --help tells more)');

program
  .command('version')
  .description('print the version')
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

program.parseAsync().catch((error: unknown) => {
  process.exitCode = 1;
  // What a start that failed has opened must not keep a daemon alive that serves nobody.
  process.stderr.write(`ruche: ${messageOf(error)}\n`, () => process.exit());
});
