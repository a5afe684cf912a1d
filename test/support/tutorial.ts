// Parses and runs the commands of docs/tutorial.md, for the tutorial's own test and for the game day.
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'vitest';
import { succeed, succeedOnline } from './command.ts';
import { lab } from './lab.ts';

const MODES = [
  /** The block installs packages or builds Ruche, which the test runner has done. */
  'skip',
  /** The block downloads npm packages. */
  'online',
  /** The reader repeats the block until its output matches. */
  'repeat',
  /** The block exits with status 1. */
  'fails',
];

const BLOCK = /(?:<!-- test: (?<mode>\w+) -->\n)?```(?<language>\w+)\n(?<content>.*?)\n```/gs;
export const STEP_TIMEOUT_MS = 400_000;

interface Step {
  readonly script: string;
  readonly mode: string | undefined;
  expectedOutput?: string;
}

/** Creates the home directory of a reader of the tutorial, and returns its path. */
export async function createHome(): Promise<string> {
  const home = await mkdtemp(join(tmpdir(), 'ruche-tutorial-'));
  await writeFile(join(home, 'shell-state'), '');
  return home;
}

/** Removes a home directory, and the reader's lab if it still exists. */
export async function removeHome(home: string, labName: string): Promise<void> {
  await lab(['down', '--lab', labName], { timeoutMs: 110_000 });
  await rm(home, { recursive: true });
}

function blocksOf(page: string): Array<Partial<Record<'mode' | 'language' | 'content', string>>> {
  return [...page.matchAll(BLOCK)].map(({ groups }) => ({ ...groups }));
}

export function firstBlock(page: string, language: string): string {
  const content = blocksOf(page).find((block) => block.language === language)?.content;
  if (content === undefined) throw new Error(`the page has no ${language} block`);
  return content;
}

export function parseSteps(page: string): Step[] {
  const steps: Step[] = [];
  for (const { mode, language, content = '' } of blocksOf(page)) {
    if (mode !== undefined) expect(MODES).toContain(mode);
    if (language === 'sh') steps.push({ script: content, mode });
    if (language !== 'text') continue;
    const step = steps.at(-1);
    if (step === undefined || step.expectedOutput !== undefined) throw new Error(`no command prints: ${content}`);
    step.expectedOutput = content;
  }
  return steps;
}

/**
 * Runs a step in a new shell, which stops at the first command that fails. A file in `home` carries the variables, the
 * functions and the working directory from one step to the next. The output includes the standard error.
 */
export async function runStep(home: string, { script, mode }: Step): Promise<{ status: number; output: string }> {
  const program = [
    'source ~/shell-state',
    `trap '{ export -p; declare -f; printf "cd %q\\n" "$PWD"; } > ~/shell-state' EXIT`,
    'set -o allexport -o errexit -o pipefail',
    script,
  ].join('\n');
  const env = {
    HOME: home,
    DOCKER_CONTEXT: '',
    npm_config_userconfig: process.env.npm_config_userconfig ?? join(homedir(), '.npmrc'),
  };
  const execute = mode === 'online' ? succeedOnline : succeed;
  const wrapper = 'bash --norc -c "$1" < /dev/null > ~/output 2>&1; echo $?';
  const status = await execute('sh', ['-c', wrapper, 'sh', program], { env, timeoutMs: STEP_TIMEOUT_MS });
  return { status: Number(status), output: await readFile(join(home, 'output'), 'utf8') };
}
