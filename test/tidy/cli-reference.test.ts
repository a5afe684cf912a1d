import { Command, type Option } from 'commander';
import { expect, test } from 'vitest';
import { examples } from '../../src/cli/other/help/examples.ts';
import { overview } from '../../src/cli/other/help/overview.ts';
import { createProgram } from '../../src/cli/program.ts';
import { withConnection } from '../../src/cli/shared/connection.ts';

const INTRODUCTION = `# The \`ruche\` command

<!-- Generated from src/cli. To update it, run: npm run unit -- test/tidy/cli-reference.test.ts --update -->

\`ruche\` sets up a cluster, and deploys and operates applications. For a command that only the \`docker\` CLI has, it prints
that command. Every command accepts \`--help\`. [Configuration](configuration.md) lists the defaults of the daemon's options.`;

const CONVENTIONS = `## Conventions

- Commands have Docker's nouns and [verbs](../checklists/new-command.md#common-verbs).
- \`--json\` prints the result as JSON on the standard output. With \`--quiet\`, a list has only names or IDs.
- \`--dry-run\` prints the plan of a change, and changes nothing.
- \`--yes\` skips a prompt. \`--force\` overrides a safety check.
- \`--detach\` returns as soon as the cluster has started an operation.
- A duration is written like \`30s\`, \`1h30m\`, \`7d\` or \`2w\`. \`--since\` and \`--until\` take a duration before now, or a time such as \`2030-01-31T08:00Z\`.
  A time without \`Z\` or an offset is in your local time zone, and a date without a time is midnight in UTC.
- A text file must be UTF-8, with or without a byte order mark.
- Times are printed in the format of RFC 3339, such as \`2030-01-31T08:00:00Z\`. They are in UTC, except that \`ruche cron ls\` uses the job's time zone.
- If a reader such as \`head\` closes the output, a command still finishes its work. A command that streams logs or data ends.
- \`list\` and \`remove\` work wherever \`ls\` and \`rm\` do.
- The name of a service includes its stack, as in \`shop_web\`. [In a project's directory](../guides/everyday-commands.md), \`web\` is enough.

| Exit status | Meaning |
|---|---|
| 0 | The command has succeeded. |
| 1 | The command has failed, or you have declined its plan. |
| 2 | The command has printed its report, which shows a problem or may be incomplete. |

The description of a command names any other meaning. \`ruche run\`, \`ruche exec\` and \`ruche cron run\` exit with the status of
the remote command. \`ruche run\` exits with 125 if that command has no result.

## Connection options

Commands that call the API [select a daemon](tasks.md#connect-from-another-machine) as the docker CLI does. They
accept one of these options:`;

const connectionOptions = withConnection(new Command()).options;
const isConnectionOption = ({ helpGroupHeading }: Option) => helpGroupHeading === 'Connection options:';

test('docs/reference/cli.md matches the command definitions', async () => {
  const commands = leafCommands(createProgram());
  const topics = [...Map.groupBy(commands, topicOf)].map(([topic, members]) => [topic, linksTo(members)]);
  const local = commands.filter(({ options }) => !options.some(isConnectionOption));
  const blocks = [
    INTRODUCTION,
    table(['Topic', 'Commands'], topics),
    CONVENTIONS,
    optionTable(connectionOptions),
    `These commands do not have them: ${linksTo(local)}.`,
    ...commands.flatMap(section),
  ];
  await expect(`${blocks.join('\n\n')}\n`).toMatchFileSnapshot('../../docs/reference/cli.md');
});

function helpOf(...words: string[]): Promise<string> {
  const program = createProgram().exitOverride();
  let text = '';
  program.configureOutput({ writeOut: (part) => (text += part) });
  const run = program.parseAsync(words, { from: 'user' });
  return expect(run)
    .rejects.toMatchObject({ code: 'commander.helpDisplayed' })
    .then(() => text);
}

test('the help fits on one screen, and names only commands that exist', async () => {
  const lines = (await helpOf('--help')).split('\n');
  expect(lines.length).toBeLessThan(45);
  expect(lines.filter((line) => line.length > 80)).toEqual([]);
  const names = leafCommands(createProgram()).map((command) => `${fullName(command)} `);
  const listed = Object.values(overview).flatMap((commands) => Object.keys(commands));
  expect(listed.filter((name) => !names.some((other) => other.startsWith(`ruche ${name} `)))).toEqual([]);
});

test('the full help lists every command under a topic', async () => {
  const help = await helpOf('help', '--all');
  expect(help).toMatch(/^ {2}join-token /m);
  expect(help).not.toMatch(/^Commands:/m);
});

/** Returns the heading under which `ruche help --all` lists a command or its parent. */
function topicOf(command: Command): string {
  return command.parent?.parent ? topicOf(command.parent) : command.helpGroup().replace(/:$/, '');
}

function linksTo(commands: readonly Command[]): string {
  const link = (name: string) => `[\`${name.replace('ruche ', '')}\`](#${name.replaceAll(' ', '-')})`;
  return commands.map(fullName).map(link).join(', ');
}

/** Returns the commands that can be run, without the groups that only contain other commands. */
function leafCommands(command: Command): Command[] {
  if (command.commands.length === 0) return [command];
  // Hidden commands are internal.
  const visible = command.createHelp().visibleCommands(command);
  return command.commands.filter((child) => visible.includes(child)).flatMap(leafCommands);
}

function fullName(command: Command): string {
  return command.parent === null ? command.name() : `${fullName(command.parent)} ${command.name()}`;
}

function section(command: Command): string[] {
  const name = fullName(command);
  const hasOptions = command.options.length > 0;
  const ownOptions = command.options.filter((option) => !option.hidden && !isConnectionOption(option));
  const usage = hasOptions ? command.usage() : command.usage().replace('[options]', '');
  return [
    `## ${name}`,
    `${toMarkdown(command.description())}.`,
    ['```text', `${name} ${usage}`.trim(), '```'].join('\n'),
    ...(ownOptions.length > 0 ? [optionTable(ownOptions)] : []),
    ...(examples[name] ? [['```sh', ...examples[name], '```'].join('\n')] : []),
  ];
}

function optionTable(options: readonly Option[]): string {
  return table(['Option', 'Description'], options.map(optionRow));
}

function optionRow({ flags, description, defaultValue, mandatory }: Option): string[] {
  const fallback = typeof defaultValue === 'string' ? ` (default: \`${defaultValue}\`)` : '';
  return [`\`${flags}\``, `${toMarkdown(description)}${fallback}${mandatory ? ' (required)' : ''}`];
}

/** Formats the commands, flags, paths, environment variables and placeholders in a help text as code. */
function toMarkdown(text: string): string {
  return text.replace(
    /(?<=^|\s)(?:--engine docker|docker (?:import --change|load)|--[a-z-]+|-(?=\s)|\/[\w./-]*\w|[A-Z]+_[A-Z]+|<[^\s)]+)/g,
    '`$&`',
  );
}

function table(header: readonly string[], rows: readonly string[][]): string {
  const line = (cells: readonly string[]) => `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
  return [line(header), `|${'---|'.repeat(header.length)}`, ...rows.map(line)].join('\n');
}
