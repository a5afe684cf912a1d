// Checks the rules in docs/checklists/new-command.md.
import { globSync, readFileSync } from 'node:fs';
import type { Command } from 'commander';
import { expect, test } from 'vitest';
import { createProgram } from '../../src/cli/program.ts';
import { withoutSynonyms } from '../../src/cli/shared/spellings.ts';

const program = createProgram();
const commands = new Map(descendantsOf(program));
const leaves = [...commands].filter(([, command]) => command.commands.length === 0);
const groups = [...commands].filter(([, command]) => command.commands.length > 0);
const [, commonVerbs = [], otherCommands = []] = readFileSync('docs/checklists/new-command.md', 'utf8')
  .split(/^## /m)
  .map((section): string[] => section.match(/(?<=^\|[^|\n]* `)[a-z -]+(?=`)/gm) ?? []);

/** Returns the commands that the help shows, with their names after `ruche`. */
function descendantsOf(parent: Command, prefix = ''): Array<[string, Command]> {
  const visible = parent.createHelp().visibleCommands(parent);
  return parent.commands
    .filter((child) => visible.includes(child))
    .flatMap((child): Array<[string, Command]> => {
      const name = prefix + child.name();
      return [[name, child], ...descendantsOf(child, `${name} `)];
    });
}

test('a command has a noun and a common verb, or the checklist says why not', () => {
  const others = leaves.filter(([, command]) => command.parent === program || !commonVerbs.includes(command.name()));
  expect(others.map(([name]) => name).sort()).toEqual(otherCommands.toSorted());
});

test('nouns are singular, and the help shows one spelling of each command', () => {
  // That group changes a setting about all previews of a stack, and not one preview.
  expect(groups.map(([name]) => name).filter((name) => /[^s]s$/.test(name))).toEqual(['stack previews']);
  expect([...commands.values()].flatMap((command) => command.aliases())).toEqual([]);
});

test.each([
  ['ls', '--quiet'],
  ['ls', '--json'],
  ['status', '--json'],
])('every "%s" has %s', (verb, flag) => {
  const lacksFlag = (command: Command) => command.name() === verb && !command.options.some(({ long }) => long === flag);
  expect(leaves.filter(([, command]) => lacksFlag(command)).map(([name]) => name)).toEqual([]);
});

test.each([
  ['-d', '--detach'],
  ['-q', '--quiet'],
  ['-y', '--yes'],
])('%s and %s always go together', (short, long) => {
  const hasOnlyOne = ({ options }: Command) => options.some((one) => (one.short === short) !== (one.long === long));
  expect(leaves.filter(([, command]) => hasOnlyOne(command)).map(([name]) => name)).toEqual([]);
});

test.each(groups)('a mistyped verb after "%s" is an error', async (name, group) => {
  group.exitOverride().configureOutput({ writeErr: () => undefined });
  group.hook('preAction', () => expect.unreachable('an action has started'));
  const words = withoutSynonyms(program, [...name.split(' '), 'lss']);
  await expect(program.parseAsync(words, { from: 'user' })).rejects.toThrow("unknown command 'lss'");
});

test('guides and messages use no synonyms', () => {
  const files = globSync(['README.md', '{docs,examples,skills}/**/*.md', '{src,web}/**/*.{ts,tsx}']);
  const isOutdated = (line: string) => withoutSynonyms(program, line.split(' ')).join(' ') !== line;
  const outdated = files.flatMap((file) => {
    const lines = readFileSync(file, 'utf8').match(/(?<=\bruche )[a-z-]+( [\w./-]*\w)+/g) ?? [];
    return lines.filter(isOutdated).map((line) => `${file}: ruche ${line}`);
  });
  expect(outdated).toEqual([]);
});

test('"list" and "remove" work wherever "ls" and "rm" do', () => {
  for (const name of commands.keys()) {
    const spelledOut = name.replace(/ ls$/, ' list').replace(/ rm$/, ' remove');
    expect(withoutSynonyms(program, spelledOut.split(' ')).join(' ')).toBe(name);
  }
});
