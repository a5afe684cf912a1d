import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { freePort } from '../../support/access.ts';
import { importBusybox } from '../../support/busybox.ts';
import { type CiSystem, GITHUB_CLAIMS, startCiSystem } from '../../support/ci-system.ts';
import { run, waitFor } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';

type Variables = Record<string, string>;

const MAIN = '--claim ref=refs/heads/main --claim repository_id=1234';
const GRANT = '--role operator --stack shop';
/** Short enough to wait for, and long enough for a renewal on a busy machine. */
const TTL_SECONDS = 18;
const PROJECT = `name: shop
services:
  web:
    build: .
    command: sleep 9999
    stop_signal: KILL
    deploy: {update_config: {monitor: 1s}}
`;

let daemon: Daemon;
let ci: CiSystem;
let directory: string;
/** The variables that `ruche sso trust add` has printed for the rule `shop-ci`. */
let settings: Variables;

function ruche(line: string, env: Variables) {
  const script = `cd ${directory}/shop && exec ${process.execPath} ${resolve('dist/ruche.mjs')} ${line}`;
  const isolated = { DOCKER_CONFIG: join(directory, 'docker'), DOCKER_HOST: `unix://${directory}/none.sock` };
  return run('sh', ['-c', script], { env: { ...isolated, ...env } });
}

async function ok(line: string, env: Variables): Promise<string> {
  const result = await ruche(line, env);
  expect(result.status, result.stderr).toBe(0);
  return result.stdout.trimEnd();
}

const asAdmin = () => ({ DOCKER_HOST: `unix://${daemon.socket}` });
const githubJob = (claims = {}) => ({ ...settings, ...ci.startJob({ ...GITHUB_CLAIMS, ...claims }) });

async function trust(name: string, options: string): Promise<Variables> {
  const output = await ok(`sso trust add ${name} --issuer ${ci.issuer} ${options}`, asAdmin());
  return Object.fromEntries(Array.from(output.matchAll(/^ +(RUCHE_\w+): (\S+)$/gm), ([, key, value]) => [key, value]));
}

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-ci-login-'));
  await mkdir(join(directory, 'shop'));
  ci = await startCiSystem();
  daemon = await Daemon.start({ engine: 'embedded' });
  await daemon.initSwarm();
  await importBusybox(daemon);
  await ok(`endpoint enable --port ${await freePort()}`, asAdmin());
  settings = await trust('shop-ci', `${MAIN} ${GRANT} --allow images --ttl ${TTL_SECONDS}s`);
});
afterAll(async () => {
  await daemon?.dispose();
  ci?.stop();
  await rm(directory, { recursive: true });
});

test('a job of GitHub or Forgejo deploys with a build that outlasts its token, and the records name the job', async () => {
  await writeFile(join(directory, 'shop/compose.yaml'), PROJECT);
  await writeFile(join(directory, 'shop/Dockerfile'), `FROM busybox\nRUN --network=none sleep ${TTL_SECONDS + 4}\n`);
  const job = githubJob();
  await ok('deploy --yes', job);
  expect(await ok('stack history shop', job)).toContain('shop-ci (acme/shop run 77 by alice)');
  expect(await ok('audit --user shop-ci', asAdmin())).toMatch(/stack\.\w+ +shop .*job="acme\/shop run 77 by alice"/);
  expect(await ok('audit', asAdmin())).not.toContain('denied');
  await ok('whoami', job);
  expect(JSON.parse(await ok('token ls --json', job))).toHaveLength(1);
  expect((await ruche('deploy --yes -p blog', job)).stderr).toContain('permission denied');
});

test('a job that may not build deploys an unchanged image with one login and no denied request', async () => {
  const job = { ...githubJob(), ...(await trust('deployer', `${MAIN} ${GRANT}`)) };
  await ok('deploy --yes --pull never', job);
  const audit = await ok('audit --user deployer', asAdmin());
  await ok('sso trust rm deployer', asAdmin());
  expect(audit.match(/ login /g)).toHaveLength(1);
  expect(audit).not.toContain('denied');
});

test('a job of GitLab logs in with the token in its environment, until the rule is replaced or removed', async () => {
  const { RUCHE_AUDIENCE = '', ...cluster } = await trust(
    'gitlab',
    `--claim project_id=5 --claim ref_path=refs/heads/main ${GRANT}`,
  );
  const claims = { project_id: '5', project_path: 'acme/shop', ref_path: 'refs/heads/main', job_id: '9' };
  const job = { ...cluster, RUCHE_ID_TOKEN: await ci.issue(RUCHE_AUDIENCE, claims) };
  expect(await ok('whoami', job)).toContain('gitlab (operator of shop)');
  expect(await ok('sso trust ls', asAdmin())).toMatch(new RegExp(`^gitlab .* project_id=5 .* ${RUCHE_AUDIENCE}$`, 'm'));

  expect(await trust('gitlab', '--replace --claim project_id=5 --role viewer')).toMatchObject({ RUCHE_AUDIENCE });
  expect(await ok('whoami', job)).toContain('gitlab (viewer)');
  await ok('sso trust rm gitlab', asAdmin());
  expect(await ok('sso trust ls -q', asAdmin())).toBe('shop-ci');
  expect((await ruche('whoami', job)).stderr).toContain('claim aud');
});

test('refuses other repositories, branches, audiences, issuers and algorithms, and expired tokens, without quoting the rule', async () => {
  const other = await startCiSystem();
  onTestFinished(other.stop);
  const audience = settings.RUCHE_AUDIENCE ?? '';
  const withToken = async (token: Promise<string>) => ({ ...settings, RUCHE_ID_TOKEN: await token });
  const cases: ReadonlyArray<[Variables, string]> = [
    [githubJob({ repository_id: '666', ref: 'refs/heads/evil' }), 'the claim repository_id ("666")'],
    [githubJob({ ref: 'refs/heads/test' }), 'the claim ref ("refs/heads/test")'],
    [{ ...githubJob(), RUCHE_AUDIENCE: 'ruche:shop-ci:other' }, 'the claim aud ("ruche:shop-ci:other")'],
    [{ ...settings, ...other.startJob() }, `the claim iss ("${other.issuer}")`],
    [await withToken(ci.issue(audience, GITHUB_CLAIMS, { algorithm: 'HS256' })), 'its algorithm'],
    [await withToken(ci.issue(audience, GITHUB_CLAIMS, { lifetimeSeconds: -60 })), 'the claim exp'],
  ];
  for (const [env, reason] of cases) {
    const result = await ruche('whoami', env);
    expect(result).toMatchObject({ status: 1, stderr: expect.stringContaining(reason) });
    expect(result.stderr).not.toMatch(/"1234"|refs\/heads\/main/);
  }
  expect(await ok('audit --user shop-ci', asAdmin())).toMatch(/login .*denied.*the claim repository_id/);
});

test('refuses a rule for every repository, and warns of one for every branch', async () => {
  const add = (claim: string) => ruche(`sso trust add wide --issuer ${ci.issuer} --claim ${claim} ${GRANT}`, asAdmin());
  expect(await add('ref=refs/heads/main')).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('every repository'),
  });
  expect(await add('repository_id=1234')).toMatchObject({ status: 0, stderr: expect.stringContaining('every branch') });
});

test('a command whose token cannot be renewed says so, and ends when the token expires', async () => {
  onTestFinished(() => {
    ci.state.isDown = false;
  });
  const following = ruche('logs --follow', githubJob({ run_id: '78' }));
  await waitFor('the job has logged in', async () => (await ok('token ls', asAdmin())).includes('run 78'));
  ci.state.isDown = true;
  expect(await following).toMatchObject({ status: 1, stderr: expect.stringContaining("cannot renew the job's token") });
});
