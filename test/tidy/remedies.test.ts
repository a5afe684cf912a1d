// Checks that the commands which Ruche recommends exist, and that they come from one place.
import { execFileSync } from 'node:child_process';
import { globSync, readFileSync } from 'node:fs';
import type { Command } from 'commander';
import { expect, test } from 'vitest';
import { createProgram } from '../../src/cli/program.ts';
import { commandOf, type Remedy } from '../../src/contract/index.ts';
import { remedySchema } from '../../src/contract/remedies.ts';

/** A name that a shell would split and expand. */
const NAME = "a b's $HOME";

interface Schema {
  readonly type?: string;
  readonly enum?: readonly string[];
}

interface Variant {
  readonly properties: Record<string, Schema>;
  readonly required: readonly string[];
}

function sampleOf(field: string, { type }: Schema): unknown {
  if (field === 'RemovedAt') return '2030-01-31T08:00:00.123Z';
  return { string: NAME, integer: 3, boolean: true, array: [NAME, 'other'] }[type ?? ''];
}

/** Each kind of remedy, with all its fields, and with only the required ones. */
const samples = (remedySchema.anyOf as unknown as Variant[]).flatMap(
  ({ properties: { Kind: kinds, ...fields }, required }) => {
    const all = Object.entries<Schema>(fields).map(([field, schema]) => [field, sampleOf(field, schema)] as const);
    const variants = [all, all.filter(([field]) => required.includes(field))];
    const names = kinds?.enum ?? expect.unreachable();
    return names.flatMap((Kind) => variants.map((entries) => ({ Kind, ...Object.fromEntries(entries) }) as Remedy));
  },
);

/** Lets a shell split a command line. Returns the arguments of each program that it would run. */
function split(line: string): string[][] {
  const stubs = ['ruche', 'docker', 'systemctl', 'journalctl'].map(
    (name) => `${name}() { printf '%s\\t' ${name} "$@"; echo; }`,
  );
  const output = execFileSync('/bin/sh', ['-ec', [...stubs, line].join('\n')], { encoding: 'utf8', env: { PATH: '' } });
  return output
    .trimEnd()
    .split('\n')
    .map((words) => words.trimEnd().split('\t'));
}

/** Parses the arguments with the real command tree, and stops before the action. */
async function parse(words: readonly string[]): Promise<void> {
  const program = createProgram();
  const parsed = new Error('parsed');
  const silence = (command: Command) => {
    command.exitOverride().configureOutput({ writeErr: () => undefined });
    command.commands.forEach(silence);
  };
  silence(program);
  program.hook('preAction', () => {
    throw parsed;
  });
  await expect(program.parseAsync(words, { from: 'user' })).rejects.toBe(parsed);
}

test.each([...new Set(samples.map(commandOf))])('%s is a valid command', async (line) => {
  const commands = split(line);
  expect(commands.length).toBeGreaterThan(0);
  for (const [program, ...words] of commands) {
    expect(words.filter((word) => /a b|b's|HOME/.test(word) && !word.startsWith(NAME))).toEqual([]);
    if (program === 'ruche') await parse(words);
  }
});

/** The code whose advice is data. Other messages still spell out their commands, and `documented-commands.test.ts` checks those. */
const CONVERTED = [
  'src/status/**/*.ts',
  'src/cli/stack/{format-plan,operation,progress,submit,wait}.ts',
  'src/control/stacks/deployment/rollout/{fail-deployment,health-baseline,release-checks}.ts',
  'src/control/volumes/records/{problems,rejoined}.ts',
  'web/data/findings.ts',
];

test('the status and the results of deployments leave the spelling of commands to commandOf', () => {
  const names = createProgram().commands.map((command) => command.name());
  const spelled = new RegExp(
    `\\b(ruche (${names.join('|')})|docker (service|node|swarm|kill)|systemctl|journalctl)\\b`,
  );
  const files = globSync(CONVERTED).filter((file) => !file.endsWith('.test.ts'));
  const lines = files.flatMap((file) =>
    readFileSync(file, 'utf8')
      .split('\n')
      .map((text) => ({ file, text })),
  );
  expect(files.length).toBeGreaterThan(40);
  expect(lines.filter(({ text }) => !/^\s*(\/\/|\/?\*)/.test(text) && spelled.test(text))).toEqual([]);
});
