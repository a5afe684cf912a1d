import type { Command } from 'commander';
import { type ConnectionOptions, redirectNotices, resolveDaemon, withConnection } from '../../shared/connection.ts';
import { selfCommand } from '../../shared/executable.ts';
import { writeError } from '../../shared/output.ts';
import { monitoringCliError } from '../errors.ts';
import { TopSession } from './session.ts';

const MAX_NOTICES = 10;

/** Registers `ruche top`, the full-screen terminal UI. */
export function registerTop(program: Command): void {
  withConnection(program.command('top'))
    .summary('Show live CPU and memory usage')
    .description('Show services, nodes and tasks with their live CPU and memory usage, in a full-screen view')
    .action(async (options: ConnectionOptions) => {
      if (!process.stdin.isTTY || !process.stdout.isTTY || process.env.TERM === 'dumb')
        throw monitoringCliError('top-needs-terminal');
      const flags = Object.entries(options).map(([name, value]) => `--${name}=${value}`);
      // A notice would damage the screen, so the latest ones are printed afterward.
      let notices: readonly string[] = [];
      redirectNotices((notice) => {
        notices = [...notices, notice].slice(-MAX_NOTICES);
      });
      process.once('exit', () => writeError(notices.map((notice) => `${notice}\n`).join('')));
      await new TopSession(await resolveDaemon(options), [...selfCommand, 'exec', ...flags]).run();
    });
}
