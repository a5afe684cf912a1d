/** `ruche --help` fits on one screen, and leads from a first server to a restore. `ruche help --all` lists every command. */
import { type Command, Help } from 'commander';
import { alignColumns } from '../../shared/output.ts';

/** The commands of the short help, in the order in which a new user needs them. */
export const overview: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'Set up:': {
    'cluster create': 'Install Ruche on your servers over SSH, and log in',
    node: 'List, add, remove and replace servers',
    dashboard: 'Open the dashboard',
  },
  'Run an application:': {
    deploy: 'Build and deploy the Compose project in this directory',
    env: "Keep the project's variables and passwords in the cluster",
    ps: 'List the running tasks',
    logs: 'Search or follow the logs',
    exec: 'Run a command in a task',
    restart: 'Restart services',
    stack: 'List and remove applications',
  },
  'When something goes wrong:': {
    status: 'Show what is wrong, and what to do about it',
    explain: 'Show why a service is not running',
    rollback: 'Undo the last release',
    backup: 'Take and verify backups',
    restore: 'Return the data to an earlier time',
  },
};

/** Makes the root's help short, and registers `ruche help`. Call it after all other commands have been registered. */
export function registerHelp(program: Command): void {
  let showsAll = false;
  program
    .command('help [command...]')
    .description('Describe a command')
    .option('-a, --all', 'List all commands')
    .action(async (words: string[], { all = false }) => {
      showsAll = all;
      await program.parseAsync([...words, '--help'], { from: 'user' });
    });
  // Only commands that are registered later would inherit this.
  program.configureHelp({
    ...program.configureHelp(),
    formatHelp: (command, helper) =>
      showsAll ? Help.prototype.formatHelp.call(helper, command, helper) : formatOverview(command),
  });
}

function formatOverview(program: Command): string {
  const rows = alignColumns(Object.values(overview).flatMap((commands) => Object.entries(commands)));
  const sections = Object.entries(overview).map(([heading, commands]) => {
    const lines = rows.splice(0, Object.keys(commands).length);
    return [heading, ...lines].join('\n  ');
  });
  const blocks = [
    'Usage: ruche [-p PROJECT] COMMAND',
    `${program.description()}.`,
    ...sections,
    'To list all commands, run: ruche help --all\nTo describe one, run: ruche COMMAND --help',
  ];
  return `${blocks.join('\n\n')}\n`;
}
