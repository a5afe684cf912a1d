// Runs the `sh` blocks of docs/tutorial.md in order, as if they were typed into one terminal.
//
// A `text` block shows the output of the commands before it. Each of its lines must occur in the output, which may have
// other lines only if the block has a line "...". A comment such as `<!-- test: fails -->` before an `sh` block
// sets one of the modes below.
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { succeed, succeedOnline } from '../../support/command.ts';
import { lab } from '../../support/lab.ts';
import { requiresPostgres } from '../../support/postgres.ts';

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
const OMISSION = '...';
const STEP_TIMEOUT_MS = 400_000;
const REPEAT_INTERVAL_MS = 2_000;

/** The values that differ between runs. */
const VARIABLE_VALUES = [
  /\d{4}-\d\d-\d\d[T ][\d:.]+Z?/g, // Dates
  /\[\d+:\d\d\]/g, // The time of a progress line
  /\b[\d.]+ (ms|s|min)\b/g, // Durations
  /[\d.]+(%| [KM]iB)/g, // Usage and sizes
  /(?<=build-|snapshot )[0-9a-f]+/g, // The IDs of images and snapshots
  /\w+(?=@node)/g, // The IDs of tasks
  /node\d/g,
  /(?<=linux\/)\w+/g,
];

interface Step {
  readonly script: string;
  readonly mode: string | undefined;
  expectedOutput?: string;
}

const tutorial = await readFile('docs/tutorial.md', 'utf8');
const readme = await readFile('README.md', 'utf8');

describe('the tutorial', () => {
  test("shows the shop's Compose file, and the README shows a part of it", async () => {
    const composeFile = await readFile('examples/shop/compose.yaml', 'utf8');
    expect(firstBlock(tutorial, 'yaml')).toBe(composeFile.trimEnd());
    const excerpt = firstBlock(readme, 'yaml').split('\n');
    expect(composeFile.split('\n')).toEqual(expect.arrayContaining(excerpt.filter((line) => !line.endsWith('# ...'))));
  });

  test('prints what it and the README show', { ...requiresPostgres, timeout: 1_200_000 }, async (context) => {
    const labName = `tutorial-${process.pid}`;
    const home = await mkdtemp(join(tmpdir(), 'ruche-tutorial-'));
    context.onTestFinished(async () => {
      // After a failure, the lab and the tutorial's background job can still exist.
      await runStep(home, { script: 'kill "$CUSTOMER" || true', mode: undefined });
      await lab(['down', '--lab', labName]);
      await rm(home, { recursive: true });
    }, 120_000);
    await writeFile(join(home, 'shell-state'), '');

    const deployments: string[] = [];
    for (const step of parseSteps(tutorial.replaceAll('--lab tutorial', `--lab ${labName}`))) {
      if (step.mode === 'skip') continue;
      const { script, mode, expectedOutput = OMISSION } = step;
      const deadline = performance.now() + STEP_TIMEOUT_MS;
      let result = await runStep(home, step);
      while (
        mode === 'repeat' &&
        differences(result.output, expectedOutput).length > 0 &&
        performance.now() < deadline
      ) {
        await delay(REPEAT_INTERVAL_MS);
        result = await runStep(home, step);
      }
      const transcript = `${script}\n\n${result.output}`;
      expect(result.status, transcript).toBe(mode === 'fails' ? 1 : 0);
      // The later steps still run after a wrong output, so that one run shows every outdated block.
      expect.soft(differences(result.output, expectedOutput), transcript).toEqual([]);
      if (script.includes('ruche deploy')) deployments.push(result.output);
    }

    const [firstDeployment = ''] = deployments;
    const readmeOutput = firstBlock(readme, 'console').replace('$ ruche deploy\n', '');
    expect(differences(firstDeployment, readmeOutput), firstDeployment).toEqual([]);
  });
});

function blocksOf(page: string): Array<Partial<Record<'mode' | 'language' | 'content', string>>> {
  return [...page.matchAll(BLOCK)].map(({ groups }) => ({ ...groups }));
}

function firstBlock(page: string, language: string): string {
  const content = blocksOf(page).find((block) => block.language === language)?.content;
  if (content === undefined) throw new Error(`the page has no ${language} block`);
  return content;
}

function parseSteps(page: string): Step[] {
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
async function runStep(home: string, { script, mode }: Step): Promise<{ status: number; output: string }> {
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

/** Returns the documented lines that are not in the output. If none is omitted, it also returns any other line of the output. */
function differences(output: string, documented: string): string[] {
  const outputLines = comparableLines(output);
  const documentedLines = comparableLines(documented);
  const missing = documentedLines.filter((line) => line !== OMISSION && !outputLines.includes(line));
  const isComplete = !documentedLines.includes(OMISSION);
  const unexpected = isComplete ? outputLines.filter((line) => !documentedLines.includes(line)) : [];
  return [...missing.map((line) => `missing: ${line}`), ...unexpected.map((line) => `unexpected: ${line}`)];
}

/** Returns the lines that are not empty, without the values and the column widths that differ between runs. */
function comparableLines(text: string): string[] {
  const masked = VARIABLE_VALUES.reduce((result, pattern) => result.replace(pattern, '_'), text);
  return masked
    .split('\n')
    .map((line) => line.trim().replace(/ +/g, ' '))
    .filter((line) => line !== '');
}
