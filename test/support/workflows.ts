// Runs the commands of the workflows in examples/ci. It supports only the syntax that they use, and throws for any other.
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { parse } from 'yaml';
import { type CommandResult, run } from './command.ts';
import { OPERATION_TIMEOUT_MS } from './timing.ts';

export type Variables = Record<string, string>;

interface Step {
  readonly id?: string;
  readonly if?: string;
  readonly env?: Variables;
  readonly uses?: string;
  readonly run?: string;
}

interface Job {
  readonly if?: string;
  readonly env: Variables;
  readonly environment?: string;
  readonly steps: readonly Step[];
}

/** The name that the action for buildx reports. The test must create this builder. */
export const GITHUB_BUILDER = 'builder-of-the-job';
export const GITHUB_WORKFLOW = 'examples/ci/github.yml';
export const githubWorkflow: { env: Variables; jobs: Record<string, Job> } = parse(
  readFileSync(GITHUB_WORKFLOW, 'utf8'),
);

/** Returns the value of a string literal, or of a path such as `github.event.number`. */
function evaluate(expression: string, context: object): string {
  const literal = /^'([^']*)'$/.exec(expression)?.[1];
  if (literal !== undefined) return literal;
  if (!/^[\w.]+$/.test(expression)) throw new Error(`unsupported expression: ${expression}`);
  let value: unknown = context;
  for (const key of expression.split('.')) value = (value as Record<string, unknown> | undefined)?.[key];
  return String(value ?? '');
}

function holds(condition: string | undefined, context: object): boolean {
  return (condition?.split(' && ') ?? []).every((comparison) => {
    const [left = '', operator, right = ''] = comparison.split(/ (==|!=) /);
    return (evaluate(left, context) === evaluate(right, context)) === (operator === '==');
  });
}

function expand(variables: Variables | undefined, context: object): Variables {
  const expandValue = (value: string) => value.replace(/\$\{\{ (.+?) \}\}/g, (_, inner) => evaluate(inner, context));
  return Object.fromEntries(Object.entries(variables ?? {}).map(([name, value]) => [name, expandValue(value)]));
}

const linesOf = (file: string) => readFileSync(file, 'utf8').split('\n').filter(Boolean);

/** Runs a script with the shell options that GitHub and GitLab use. */
export function runScript(script: string, directory: string, env: Variables): Promise<CommandResult> {
  const args = ['-C', directory, 'bash', '--noprofile', '--norc', '-eo', 'pipefail', '-c', script];
  return run('env', args, { env, timeoutMs: OPERATION_TIMEOUT_MS });
}

/**
 * Runs the `run` steps of a job until one fails, and leaves out its actions. `directory` must have the checkout, and
 * `runner.TMPDIR` must exist. The variables of the runner override those of the workflow.
 *
 * @param context The contexts `github` and `vars`.
 */
export async function runGithubJob(name: string, context: object, directory: string, runner: Variables) {
  const job = githubWorkflow.jobs[name];
  if (job === undefined) throw new Error(`the workflow has no job ${name}`);
  if (!holds(job.if, context)) return { conclusion: 'skipped', output: '' };

  const RUNNER_TEMP = mkdtempSync(join(runner.TMPDIR ?? '', 'job-'));
  const files = { GITHUB_PATH: join(RUNNER_TEMP, 'path'), GITHUB_OUTPUT: join(RUNNER_TEMP, 'output') };
  const HOME = join(RUNNER_TEMP, 'home');
  mkdirSync(HOME);
  writeFileSync(files.GITHUB_PATH, '');
  const steps: Record<string, { outputs: Variables }> = {};
  let output = '';
  for (const step of job.steps) {
    if (step.id !== undefined && step.uses?.startsWith('docker/setup-buildx-action@'))
      steps[step.id] = { outputs: { name: GITHUB_BUILDER } };
    if (step.run === undefined || !holds(step.if, { ...context, steps })) continue;
    writeFileSync(files.GITHUB_OUTPUT, '');
    const declared = expand({ ...githubWorkflow.env, ...job.env, ...step.env }, { ...context, steps });
    const PATH = [...linesOf(files.GITHUB_PATH), runner.PATH].join(':');
    const result = await runScript(step.run, directory, { ...declared, ...runner, ...files, RUNNER_TEMP, HOME, PATH });
    output += result.stdout + result.stderr;
    if (result.status !== 0) return { conclusion: 'failure', output };
    const outputs = Object.fromEntries(linesOf(files.GITHUB_OUTPUT).map((line) => line.split('=')));
    if (step.id !== undefined) steps[step.id] = { outputs };
  }
  return { conclusion: 'success', output };
}

/** Returns the `script` of a job of GitLab, the variables of the file, and the name of the variable with the job's audience. */
export function gitlabJob(name: string): { script: string; variables: Variables; audience: string } {
  const file = parse(readFileSync('examples/ci/gitlab.yml', 'utf8'));
  const templates = [file[name].extends].flat().map((template: string) => file[template]);
  const { script, id_tokens } = Object.assign({}, ...templates, file[name]);
  return { script: script.join('\n'), variables: file.variables, audience: id_tokens.RUCHE_ID_TOKEN.aud.slice(1) };
}

export type GithubApi = Awaited<ReturnType<typeof startGithubApi>>;

/** Serves the requests that the workflow sends to GitHub's API. The keys of `resources` are paths below `/repos/acme/shop/`. */
export async function startGithubApi() {
  const token = 'the-token-of-the-job';
  const resources = new Map<string, unknown>();
  const server = createServer(async (request, response) => {
    const path = (request.url ?? '').replace('/repos/acme/shop/', '');
    if (request.headers.authorization !== `Bearer ${token}`) return response.writeHead(401).end();
    if (request.method === 'POST') resources.set(path, await json(request));
    return response.writeHead(resources.has(path) ? 200 : 404).end(JSON.stringify(resources.get(path)));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { url, token, resources, stop: () => void server.close().closeAllConnections() };
}
