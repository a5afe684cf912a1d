// Runs the workflows of examples/ci, the guide on pulling from Git and the skill file. The tests build on each other.
import { type ChildProcess, spawn } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { labHostAddress } from '../../../src/lab/index.ts';
import { type CiSystem, GITHUB_CLAIMS, startCiSystem } from '../../support/ci-system.ts';
import { startClientSite } from '../../support/client-site.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { installFromConda, requiresMicromamba } from '../../support/conda.ts';
import { send } from '../../support/ingress/client.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import {
  REFERENCE_DOCKER_TIMEOUT_MS,
  type ReferenceDocker,
  requiresReferenceDocker,
  startReferenceDocker,
} from '../../support/reference-docker.ts';
import { withShortMonitor } from '../../support/short-waits.ts';
import { firstBlock } from '../../support/tutorial.ts';
import {
  GITHUB_BUILDER,
  GITHUB_WORKFLOW,
  type GithubApi,
  githubWorkflow,
  gitlabJob,
  runGithubJob,
  runScript,
  startGithubApi,
  type Variables,
} from '../../support/workflows.ts';

const README = readFileSync('examples/ci/README.md', 'utf8');

/** The file `layer` has a random value, which shows whether a build has used the cache. */
const DOCKERFILE = `FROM scratch
COPY busybox /bin/
RUN --network=none ["/bin/busybox", "sh", "-c", "busybox --install /bin; mkdir /www; cat /proc/sys/kernel/random/uuid > /www/layer"]
COPY page /www/index.html
STOPSIGNAL KILL
CMD ["httpd", "-f", "-p", "8000", "-h", "/www"]
`;
const web = withShortMonitor({
  build: '.',
  volumes: ['uploads:/uploads'],
  deploy: {
    labels: { 'ruche.http.host': 'shop.example.com', 'ruche.http.port': '8000', 'ruche.http.tls': 'internal' },
  },
});

test('the workflow for GitHub passes actionlint', requiresMicromamba, async () => {
  await succeed(join(await installFromConda('actionlint'), 'bin/actionlint'), [GITHUB_WORKFLOW]);
});

test('the workflow in the guide passes actionlint', requiresMicromamba, async () => {
  const input = firstBlock(readFileSync('docs/guides/ci.md', 'utf8'), 'yaml');
  await succeed(join(await installFromConda('actionlint'), 'bin/actionlint'), ['-'], { input });
});

describe('deployments from Git', requiresReferenceDocker, () => {
  let root: string;
  let swarm: LabSwarm;
  let docker: ReferenceDocker;
  let githubDocker: ReferenceDocker;
  let builderRelay: ChildProcess;
  let ci: CiSystem;
  let api: GithubApi;
  let site: Awaited<ReturnType<typeof startClientSite>>;
  let relay: { server: Server; process: ChildProcess };
  let ca: string;
  /** The variables of the repository. */
  let vars: Variables;

  const path = (...parts: string[]) => join(root, ...parts);
  const buildCache = () => path('tmp/build-cache');
  /** The environment of a machine with Docker and Git, but without access to the cluster. */
  const machine = () => ({ ...docker.env, TMPDIR: path('tmp'), BUILD_CACHE: buildCache() });
  const withClient = () => ({ ...machine(), PATH: `${path('bin')}:${docker.env.PATH}` });
  const asAdmin = () => ({ ...withClient(), DOCKER_HOST: `unix://${swarm.socketOf('node1')}` });

  async function ok(directory: string, script: string, env: Variables = asAdmin()): Promise<string> {
    const { status, stdout, stderr } = await runScript(script, path(directory), env);
    expect(status, stdout + stderr).toBe(0);
    return stdout.trim();
  }

  async function get(name: string, file = '/'): Promise<string> {
    const host = labHostAddress(swarm.lab, { name: 'node1' });
    const { status, body } = await send({ name, path: file, host, port: 443, ca });
    return status === 200 ? body.trim() : String(status);
  }

  const commitPage = (branch: string, page: string) =>
    ok('shop', `git checkout -qB ${branch} main; echo ${page} > page; git commit -qam ${page}; git checkout -q main`);
  const previewVolumes = () => ok('.', 'docker volume ls -q --filter name=preview');

  /** Gives a job a fresh clone, and a builder without its own cache. */
  async function prepareRunner(revision: string): Promise<void> {
    const clone = `rm -rf checkout; git clone -q shop checkout; git -C checkout checkout -q ${revision}`;
    await ok('.', `${clone}; docker builder prune --all --force`, machine());
  }

  async function github(job: string, revision: string, claims: { event_name: string }, event: object = {}) {
    await prepareRunner(revision);
    const { environment } = githubWorkflow.jobs[job] ?? {};
    const context = { vars, github: { ...claims, event, repository: 'acme/shop', token: api.token } };
    return runGithubJob(job, context, path('checkout'), {
      ...machine(),
      ...githubDocker.env,
      ...ci.startJob({ ...GITHUB_CLAIMS, ...claims, ...(environment && { environment }) }),
      GITHUB_API_URL: api.url,
      GITHUB_REPOSITORY: 'acme/shop',
      GITHUB_RUN_ID: '77',
    });
  }

  const pullRequestClaims = (number: number) => ({ event_name: 'pull_request', ref: `refs/pull/${number}/merge` });
  const push = (job: string, revision = 'main') => github(job, revision, { event_name: 'push' });
  function pullRequest(number: number, state: 'open' | 'closed', repository = 'acme/shop') {
    api.resources.set(`pulls/${number}`, { state });
    const pull_request = { user: { login: 'alice' }, head: { sha: `head-${number}`, repo: { full_name: repository } } };
    return github('preview', `change-${number}`, pullRequestClaims(number), { number, pull_request });
  }

  async function expectSuccess(job: ReturnType<typeof github>): Promise<void> {
    const { conclusion, output } = await job;
    expect(conclusion, output).toBe('success');
  }

  /** Runs the commands of the README that add the trust rules, and sets the variables that they print. */
  async function trust(commands: string): Promise<void> {
    const output = await ok(
      'shop',
      commands.replaceAll('acme/shop', `acme/shop --issuer ${ci.issuer} --repository-id 1234`),
    );
    const printed = (name: string) => output.match(new RegExp(`(?<=${name}: )\\S+`, 'g')) ?? [];
    const [preview = '', staging = '', production = ''] = printed('RUCHE_AUDIENCE');
    vars = {
      ...site.variables,
      RUCHE_URL: printed('RUCHE_URL')[0] ?? '',
      RUCHE_FINGERPRINT: printed('RUCHE_FINGERPRINT')[0] ?? '',
      RUCHE_PREVIEW_AUDIENCE: preview,
      RUCHE_STAGING_AUDIENCE: staging,
      RUCHE_PRODUCTION_AUDIENCE: production,
    };
  }

  /** The manager has its own loopback interface, where it must find the provider under the same address. */
  function relayProvider(): typeof relay {
    const server = createServer(ci.accept).listen(path('provider.sock'));
    const listen = `TCP-LISTEN:${new URL(ci.issuer).port},bind=127.0.0.1,fork`;
    const socat = [...swarm.nsenterPrefix('node1'), 'socat', listen, `UNIX-CONNECT:${path('provider.sock')}`];
    return { server, process: spawn('setpriv', ['--pdeathsig', 'KILL', ...socat], { stdio: 'ignore' }) };
  }

  /** This engine cannot export a build cache. As after the action for buildx, it has a separate builder, which is the other engine's BuildKit. */
  async function startGithubDocker(): Promise<void> {
    githubDocker = await startReferenceDocker('runner');
    const socat = ['socat', `UNIX-LISTEN:${path('buildkit.sock')},fork`, 'EXEC:docker buildx dial-stdio'];
    builderRelay = spawn('setpriv', ['--pdeathsig', 'KILL', ...socat], { env: docker.env, stdio: 'ignore' });
    await ok(
      '.',
      `docker buildx create --use --name ${GITHUB_BUILDER} --driver remote unix://${path('buildkit.sock')}`,
      githubDocker.env,
    );
  }

  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), 'ruche-e2e-ci-'));
    for (const directory of ['shop', 'tmp', 'bin']) mkdirSync(path(directory));
    const client = `#!/bin/sh\nexec ${process.execPath} ${resolve('dist/ruche.mjs')} "$@"\n`;
    writeFileSync(path('bin/ruche'), client, { mode: 0o755 });
    ci = await startCiSystem();
    api = await startGithubApi();
    site = await startClientSite(path('site'));
    swarm = await LabSwarm.up('ci', { managers: 1, workers: 0, heartbeat: 'long' });
    relay = relayProvider();

    // Docker 26 exports a build cache only with the containerd image store, which is the default from version 29 on.
    docker = await startReferenceDocker('ci');
    await docker.dockerd.shutDown();
    writeFileSync(join(docker.dockerd.directory, 'daemon.json'), '{"features": {"containerd-snapshotter": true}}');
    await docker.dockerd.restart();
    await startGithubDocker();

    const files = {
      'compose.yaml': JSON.stringify({ name: 'shop', services: { web }, volumes: { uploads: {} } }),
      'staging.yaml': firstBlock(README, 'yaml'),
      'cache.yaml': readFileSync('examples/ci/cache.yaml'),
      Dockerfile: DOCKERFILE,
      page: 'first',
    };
    for (const [name, content] of Object.entries(files)) writeFileSync(path('shop', name), content);
    cpSync('/bin/busybox', path('shop/busybox'));
    await ok(
      'shop',
      'git init -qb main; git config user.name Ada; git config user.email a@b; git add .; git commit -m 1',
    );
    await ok('shop', 'ruche ingress enable; ruche endpoint enable');
    await ok('shop', 'ruche deploy --yes; ruche deploy --yes -p shop-staging -f compose.yaml -f staging.yaml');
    ca = await ok('shop', 'ruche ingress ca');
    await trust(firstBlock(README, 'sh').replace('previews enable', 'previews enable --yes'));
  }, REFERENCE_DOCKER_TIMEOUT_MS);
  afterAll(async () => {
    relay?.process.kill();
    relay?.server.close();
    for (const server of [ci, api, site]) server?.stop();
    builderRelay?.kill();
    await githubDocker?.dockerd.stop();
    await docker?.dockerd.stop();
    await swarm?.down();
    rmSync(root, { recursive: true, force: true });
  });

  test('no script of the workflow has an expression, through which a pull request could inject commands', () => {
    const scripts = Object.values(githubWorkflow.jobs).flatMap(({ steps }) => steps.map((step) => step.run));
    expect(scripts.join('\n')).not.toContain('${{');
  });

  test('a job does not run an installer with another checksum', async () => {
    const pinned = vars;
    vars = { ...vars, RUCHE_INSTALLER_SHA256: '0'.repeat(64) };
    const job = await push('staging');
    vars = pinned;
    expect(job).toMatchObject({ conclusion: 'failure', output: expect.stringContaining('install.sh: FAILED') });
  });

  test('two pull requests get separate sites over HTTPS with links to them, and their builds share the cache', async () => {
    for (const number of [1, 2]) {
      await commitPage(`change-${number}`, `page-${number}`);
      await expectSuccess(pullRequest(number, 'open'));
      const target_url = `https://pr-${number}.staging.example.com`;
      expect(api.resources.get(`statuses/head-${number}`)).toMatchObject({ state: 'success', target_url });
    }
    expect(await get('pr-1.staging.example.com')).toBe('page-1');
    expect(await get('pr-2.staging.example.com')).toBe('page-2');
    expect(await get('staging.example.com')).toBe('first');

    const layer = await get('pr-1.staging.example.com', '/layer');
    expect(layer).toHaveLength(36);
    expect(await get('pr-2.staging.example.com', '/layer')).toBe(layer);
  });

  test('a repeated job links to the unchanged preview, and a fork gets no job', async () => {
    api.resources.delete('statuses/head-2');
    await expectSuccess(pullRequest(2, 'open'));
    expect(api.resources.get('statuses/head-2')).toMatchObject({ target_url: 'https://pr-2.staging.example.com' });
    expect(await pullRequest(2, 'open', 'mallory/shop')).toMatchObject({ conclusion: 'skipped' });
  });

  test("a pull request that changes the workflow can neither change the preview's stack nor use another rule", async () => {
    const attempt = async (audience: string, command: string, claims = pullRequestClaims(2)) => {
      const job = ci.startJob({ ...GITHUB_CLAIMS, ...claims });
      const env = { ...withClient(), ...vars, ...job, RUCHE_AUDIENCE: vars[`RUCHE_${audience}_AUDIENCE`] ?? '' };
      const { status, stderr } = await runScript(`ruche ${command}`, path('checkout'), env);
      expect(status, command).toBe(1);
      return stderr;
    };
    const deployStaging = 'deploy --yes -p shop-staging -f compose.yaml -f staging.yaml';
    const others = [
      'stack rm --yes shop-staging',
      'stack previews disable shop-staging',
      'deploy --yes --preview pr-2',
    ];
    for (const command of [deployStaging, ...others])
      expect(await attempt('PREVIEW', command), command).toContain('permission denied');

    // The job for a merged pull request has the ref of its base branch.
    const merged = { event_name: 'pull_request', ref: 'refs/heads/main' };
    expect(await attempt('STAGING', deployStaging, merged)).toContain('the claim event_name');
    expect(await attempt('PRODUCTION', 'deploy --yes', { ...merged, event_name: 'push' })).toContain('environment');
    expect(await get('staging.example.com')).toBe('first');
  });

  test('a merge removes its preview and deploys staging, which an older commit cannot undo', async () => {
    await ok('shop', 'git merge -q change-1');
    await expectSuccess(pullRequest(1, 'closed'));
    expect(await previewVolumes()).toBe('shop-staging--preview-pr-2_uploads');

    await expectSuccess(push('staging'));
    expect(await get('staging.example.com')).toBe('page-1');
    expect(await push('staging', 'main~1')).toEqual({
      conclusion: 'failure',
      output: expect.stringContaining('--accept commit:'),
    });
    expect(await get('staging.example.com')).toBe('page-1');
  });

  test('production is deployed only after an approval', async () => {
    api.resources.set('actions/runs/77/approvals', []);
    expect(await push('production')).toEqual({ conclusion: 'failure', output: expect.stringContaining('Nobody has') });
    expect(await get('shop.example.com')).toBe('first');

    api.resources.set('actions/runs/77/approvals', [{ state: 'approved' }]);
    await expectSuccess(push('production'));
    expect(await get('shop.example.com')).toBe('page-1');
  });

  test('disabling previews refuses deployments but not removals, and an expired preview disappears with its volumes', async () => {
    await ok('.', 'ruche stack previews disable shop-staging');
    expect(await pullRequest(2, 'open')).toEqual({
      conclusion: 'failure',
      output: expect.stringContaining('ruche stack previews enable shop-staging'),
    });
    expect(await get('pr-2.staging.example.com')).toBe('page-2');
    await expectSuccess(pullRequest(2, 'closed'));
    expect(await previewVolumes()).toBe('');

    await ok('.', 'ruche stack previews enable shop-staging --yes');
    await expectSuccess(pullRequest(2, 'open'));
    expect(await previewVolumes()).toBe('shop-staging--preview-pr-2_uploads');
    // The lifetime starts with the deployment, so a short one could end before a job has waited for its tasks.
    await ok('.', 'ruche stack previews enable shop-staging --ttl 5s');
    await ok('checkout', 'ruche deploy -p shop-staging -f compose.yaml -f staging.yaml --preview pr-2 --detach');
    await waitFor('the preview has expired', async () => !(await ok('.', 'ruche stack ls -q')).includes('preview'));
    expect(await previewVolumes()).toBe('');
  });

  test('the scripts for GitLab deploy a preview, remove it, and deploy staging and production', async () => {
    await ok('.', 'ruche stack previews enable shop-staging --ttl 7d --yes');
    const rules = firstBlock(README, 'sh').replace(/.*previews enable.*/, '');
    await trust(rules.replaceAll('--github', '--replace --gitlab'));

    const gitlab = async (name: string, claims: object) => {
      const { script, variables, audience } = gitlabJob(name);
      await prepareRunner('main');
      rmSync(buildCache(), { recursive: true, force: true });
      const project = { sub: 'job', project_id: '1234', project_path: 'acme/shop' };
      const RUCHE_ID_TOKEN = await ci.issue(vars[audience] ?? '', { ...project, ...claims });
      await ok('checkout', script, {
        ...variables,
        ...withClient(),
        ...vars,
        RUCHE_ID_TOKEN,
        CI_MERGE_REQUEST_IID: '3',
      });
    };
    await commitPage('main', 'page-3');
    await gitlab('preview', { pipeline_source: 'merge_request_event' });
    expect(await ok('checkout', 'cat preview.env')).toBe('PREVIEW_URL=https://mr-3.staging.example.com');
    expect(await ok('checkout', 'ls .build-cache/web')).toContain('index.json');
    expect(await get('mr-3.staging.example.com')).toBe('page-3');
    await gitlab('remove-preview', { pipeline_source: 'merge_request_event' });
    expect(await previewVolumes()).toBe('');

    for (const environment of ['staging', 'production'])
      await gitlab(environment, { pipeline_source: 'push', ref_path: 'refs/heads/main', environment });
    expect([await get('staging.example.com'), await get('shop.example.com')]).toEqual(['page-3', 'page-3']);
  });

  test('a scheduled job deploys each new commit once, with its submodules', async () => {
    cpSync('examples/ci/pull', path('pull'), { recursive: true });
    // The Dockerfile needs a registry, so the job borrows Git and the client from this machine.
    const borrowed = ['/usr', '/lib', '/lib64', path('shop'), path('bin'), resolve('.'), process.execPath];
    const override = `services:
  pull:
    build: !reset null
    image: busybox
    environment: {PATH: '${path('bin')}:/bin:/usr/bin', GIT_ALLOW_PROTOCOL: file}
    volumes: ${JSON.stringify(borrowed.map((source) => `${source}:${source}:ro`))}
    deploy: {labels: {ruche.cron.suspend: 'true'}}
`;
    writeFileSync(path('pull/compose.override.yaml'), override);
    await commitPage('theme', 'page-4');
    await ok(
      'shop',
      `git -c protocol.file.allow=always submodule add -b theme ../shop theme
      sed -i 's|COPY page|COPY theme/page|' Dockerfile; git commit -qam 'Take the page from a submodule'`,
    );
    const commands = firstBlock(readFileSync('examples/ci/pull/README.md', 'utf8'), 'sh')
      .replace('--allow', '--allow images --allow')
      .replace('https://git.example.com/acme/shop.git', path('shop'))
      .replace('https://192.0.2.10:2378', vars.RUCHE_URL ?? '')
      .replace('sha256:...', vars.RUCHE_FINGERPRINT ?? '');
    await ok('pull', commands);
    expect(await get('shop.example.com')).toBe('page-4');
    expect(await ok('pull', 'ruche cron run pull; ruche cron logs pull')).toContain('There is no commit after');

    await ok('shop', 'echo BROKEN >> Dockerfile; git commit -qam broken');
    const failure = (command: string) => ok('pull', `if ${command} 2>&1; then exit 1; fi`);
    const runJob = '{ ruche cron run pull || { ruche cron logs pull; false; }; }';
    expect(await failure(runJob)).toContain('BROKEN');
    expect(await failure(runJob)).toContain('did not succeed');
    expect(await failure('ruche run pull sh /pull.sh again')).toContain('BROKEN');
    // The failed run would keep the status degraded for the next test.
    await ok('pull', 'ruche stack rm shop-pull --yes');
  });

  test('the commands of the skill file work with its Compose file', async () => {
    const skill = readFileSync('skills/ruche/SKILL.md', 'utf8');
    mkdirSync(path('notes'));
    const files = { 'compose.yaml': firstBlock(skill, 'yaml'), Dockerfile: DOCKERFILE, page: 'notes' };
    for (const [name, content] of Object.entries(files)) writeFileSync(path('notes', name), content);
    cpSync('/bin/busybox', path('notes/busybox'));
    await ok('notes', 'ruche ingress enable --default-tls internal; SESSION_KEY=x ruche deploy --offline');

    const blocks = skill.match(/(?<=^```sh\n).*?(?=^```)/gms) ?? [];
    expect(blocks).toHaveLength(4);
    for (const block of blocks) {
      if (block.includes('--preview')) await ok('notes', 'ruche stack previews enable --yes');
      await ok('notes', block);
      expect(await get('notes.example.com')).toBe('notes');
    }
    const labels = readFileSync('docs/reference/labels.md', 'utf8');
    for (const label of skill.match(/ruche\.[\w.-]*\w/g) ?? []) expect(labels).toContain(`| \`${label}\``);
  });
});
