import type { Command } from 'commander';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../connection.ts';
import { cliError } from '../errors.ts';
import { selfCommand } from '../executable.ts';
import { TopSession } from './session.ts';

/** Registers `ruche top`, the full-screen terminal UI. */
export function registerTop(program: Command): void {
  withConnection(program.command('top'))
    .description('Show services, nodes and tasks with their live CPU and memory usage, in a full-screen view')
    .action(async (options: ConnectionOptions) => {
      if (!process.stdin.isTTY || !process.stdout.isTTY || process.env.TERM === 'dumb')
        throw cliError('top-needs-terminal');
      const flags = Object.entries(options).map(([name, value]) => `--${name}=${value}`);
      await new TopSession(await resolveDaemon(options), [...selfCommand, 'exec', ...flags]).run();
    });
}
