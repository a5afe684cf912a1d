import type { Command, Option } from 'commander';
import { expect, test } from 'vitest';
import { examples } from '../../src/cli/examples.ts';
import { createProgram } from '../../src/cli/program.ts';

const INTRODUCTION = `# The \`ruche\` command

<!-- Generated from src/cli. To update it, run: npm run unit -- test/tidy/cli-reference.test.ts --update -->

\`ruche\` runs the daemon and provides the tools that Docker does not have. Use the \`docker\` CLI to manage nodes, services
and stacks. Every command accepts \`--help\`. [Configuration](configuration.md) lists the defaults of the daemon's options.
\`ruche backup FILE\` is short for \`ruche backup create FILE\`. Commands that call the API
[select a daemon](../guides/tasks.md#connect-from-another-machine) as the docker CLI does.`;

test('docs/reference/cli.md matches the command definitions', async () => {
  const commands = leafCommands(createProgram());
  const index = [...Map.groupBy(commands, topicOf)].flatMap(([topic, members]) => [
    `**${topic}**`,
    table(['Command', 'Description'], members.map(indexRow)),
  ]);
  const blocks = [INTRODUCTION, ...index, ...commands.flatMap(section)];
  await expect(`${blocks.join('\n\n')}\n`).toMatchFileSnapshot('../../docs/reference/cli.md');
});

test('the help lists every command under a topic', () => {
  const help = createProgram().helpInformation();
  expect(help).toMatch(/^Monitor and troubleshoot:\n {2}status /m);
  expect(help).not.toMatch(/^Commands:/m);
});

/** Returns the heading under which `ruche --help` lists a command or its parent. */
function topicOf(command: Command): string {
  return command.parent?.parent ? topicOf(command.parent) : command.helpGroup().replace(/:$/, '');
}

function indexRow(command: Command): string[] {
  const name = fullName(command);
  return [`[\`${name}\`](#${name.replaceAll(' ', '-')})`, toMarkdown(command.description())];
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
  const usage = hasOptions ? command.usage() : command.usage().replace('[options]', '');
  return [
    `## ${name}`,
    `${toMarkdown(command.description())}.`,
    ['```text', `${name} ${usage}`.trim(), '```'].join('\n'),
    ...(hasOptions ? [table(['Option', 'Description'], command.options.map(optionRow))] : []),
    ...(examples[name] ? [['```sh', ...examples[name], '```'].join('\n')] : []),
  ];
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
