// Checks that the commands which Ruche recommends exist, and that they come from one place.
import { execFileSync } from 'node:child_process';
import { globSync, readFileSync } from 'node:fs';
import type { Command } from 'commander';
import { expect, test } from 'vitest';
import { createProgram } from '../../src/cli/program.ts';
import { COMMAND, commandOf, type Remedy, remedySchema } from '../../src/model/index.ts';

/** A name that a shell would split and expand. */
const NAME = "a b's $HOME";

/** What a user would type for the placeholders whose values the parser checks. */
const FILLED_IN = new Map([['TIME', '10m']]);

interface Schema {
  readonly type?: string;
  readonly enum?: readonly string[];
}

interface Variant {
  readonly properties: Record<string, Schema>;
  readonly required: readonly string[];
}

function sampleOf(field: string, { type }: Schema): unknown {
  if (field === 'Memory') return '4g';
  if (field === 'Preview') return 'pr-12';
  if (field.endsWith('At')) return '2020-01-31T08:00:00.123Z';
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
    expect(words.filter((word) => /a b|b's|HOME/.test(word) && !word.includes(NAME))).toEqual([]);
    if (program === 'ruche') await parse(words.map((word) => FILLED_IN.get(word) ?? word));
  }
});

function subcommandOf(words: readonly string[]): Command | undefined {
  const childOf = (parent: Command | undefined, word: string) =>
    parent?.commands.find((child) => child.name() === word);
  return words.reduce<Command | undefined>(childOf, createProgram());
}

test('every command that a text can mention exists', () => {
  const names = Object.values(COMMAND).filter((name) => name.startsWith('ruche '));
  expect(names.filter((name) => subcommandOf(name.split(' ').slice(1)) === undefined)).toEqual([]);
});

const RENDERER = 'src/commands/';
const HELP = 'src/cli/other/help/';

/** A "docker context" is also a thing, so only its subcommands count. */
const DOCKER_COMMANDS =
  `attach build commit compose config container context.(create|inspect|ls|rm|use) cp create events
  exec export image images import info inspect kill load login logout logs network node pause plugin ps pull push restart
  rm rmi run save search secret service stack start stats stop swarm system tag unpause update volume`.split(/\s+/);

const RUCHE_COMMANDS = createProgram().commands.flatMap((command) =>
  /^[a-z]/.test(command.name()) ? command.name() : [],
);

const SPELLED_OUT = [
  new RegExp(String.raw`(?<![\w./-])ruche (${RUCHE_COMMANDS.join('|')})\b`),
  new RegExp(String.raw`(?<![\w./-])docker (${DOCKER_COMMANDS.join('|')})\b`),
  /(?<![\w./-])(ruche|docker) \$\{\w+\} (create|ls|rm|rotate)\b/,
  // Ruche also runs these programs itself, so they count only as advice.
  /(: |")(systemctl|journalctl) /,
];

const spellsOutCommand = (code: string) => SPELLED_OUT.some((pattern) => pattern.test(code));

/** Returns the lines of the source outside the renderer and the help, except for comments. */
function sourceLines(): string[] {
  const files = globSync('{src,web}/**/*.{ts,tsx}', { exclude: ['**/*.test.ts', '**/node_modules'] });
  const others = files.filter((file) => !file.startsWith(RENDERER) && !file.startsWith(HELP));
  return others.flatMap((file) => {
    const lines = readFileSync(file, 'utf8').split('\n');
    return lines.filter((line) => !/^\s*(\/\/|\{?\/?\*)/.test(line)).map((line) => `${file}  ${line.trim()}`);
  });
}

test.each([
  ["'see: ruche volume ls'", true],
  ['<code>ruche ingress enable</code>', true],
  [`run "docker service rm \${name}"`, true],
  [`ruche \${kind} rotate`, true],
  ["'then run: systemctl restart ruche'", true],
  ["'add x-ruche config to the file'", false],
  ["'the docker context does not exist'", false],
])('%s spells out a command: %s', (code, expected) => {
  expect(spellsOutCommand(code)).toBe(expected);
});

test('only the renderer and the help spell out commands', () => {
  const lines = sourceLines();
  expect(lines.length).toBeGreaterThan(100_000);
  expect(lines.filter(spellsOutCommand)).toEqual([]);
});

// Operators choose the names in the cluster's advice, and administrators paste it.
test('the cluster passes arguments to a command only through a remedy, which quotes them', () => {
  const isOfClient = (line: string) => /^(web|src\/(cli|client|lab|migrate|provision))\//.test(line);
  const addsArguments = (line: string) => /commandLine\(COMMAND|COMMAND\.\w+\}( --[\w-]+)* \$\{/.test(line);
  expect(sourceLines().filter((line) => !isOfClient(line) && addsArguments(line))).toEqual([]);
});
