import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { version } from '../../../src/cli/shared/version.ts';
import { LEVEL_0_8 } from '../../../src/model/index.ts';
import { importImages } from '../../support/busybox.ts';
import { succeed } from '../../support/command.ts';
import { writeProjectFile } from '../../support/compose/project-directory.ts';
import { buildPreviousRelease, nodeOf, withRelease } from '../../support/previous-release.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';
import { type Release, runningTaskIds, startOldCluster } from '../../support/upgrade-lab.ts';

// biome-ignore lint/suspicious/noTemplateCurlyInString: This is a variable of Compose.
const WITH_DEFAULT = { environment: { KEY: '${KEY:-default}' } };
const WITH_SECRET = { secrets: { key: { file: 'key' } } };

function route(host: string, options: Record<string, string> = {}, group = '') {
  const all = Object.entries({ host, port: '80', tls: 'off', ...options });
  return Object.fromEntries(all.map(([name, value]) => [`ruche.http.${group}${name}`, value]));
}

function composeFile(web: object, top: object = {}): string {
  const deploy = { update_config: { monitor: '1s' } };
  const service = { image: 'app:1', command: 'httpd -f', stop_signal: 'KILL', deploy, ...web };
  return JSON.stringify({ services: { web: service }, ...top });
}

interface Project {
  readonly files: Record<string, string>;
  readonly options?: string;
  readonly env?: Record<string, string>;
}

/** Each has something that a deployment would now have to state or to accept if it were new. */
const PROJECTS: Record<string, Project> = {
  port: { files: { 'compose.yaml': composeFile({ ports: ['8001:80'], labels: route('port.test') }) } },
  loopback: { files: { 'compose.yaml': composeFile({ ports: ['127.0.0.1:8002:80'] }) } },
  stripped: {
    files: {
      'compose.yaml': composeFile({
        labels: {
          ...route('stripped.test', { path: '/v1', 'strip-path': 'true' }),
          ...route('stripped.test', { path: '/admin', allow: '192.0.2.0/24' }, 'admin.'),
        },
      }),
    },
  },
  password: {
    files: {
      'compose.yaml': composeFile(
        { labels: route('password.test', { 'basic-auth': 'secret:password_key' }) },
        WITH_SECRET,
      ),
      key: 'alice:a-long-example-password',
    },
  },
  files: {
    files: { 'compose.yaml': composeFile({}), 'production.yaml': 'services: {web: {environment: {MODE: production}}}' },
    options: '-f compose.yaml -f production.yaml',
  },
  shell: { files: { 'compose.yaml': composeFile(WITH_DEFAULT) }, env: { KEY: 'from-the-shell' } },
  dotenv: { files: { 'compose.yaml': composeFile({ ...WITH_DEFAULT, env_file: '.env' }), '.env': 'KEY=ignored' } },
  secret: { files: { 'compose.yaml': composeFile({ secrets: ['key'] }, WITH_SECRET), key: 'only copy' } },
  backup: {
    files: {
      'compose.yaml': composeFile(
        { volumes: ['data:/data'] },
        { volumes: { data: {} }, 'x-ruche': { backup: '@yearly' } },
      ),
    },
  },
  uploads: {
    files: { 'compose.yaml': composeFile({ volumes: ['./uploads:/uploads', '/cache'] }), 'uploads/first': 'file' },
  },
};

describe('ten projects that version 0.7.0 has deployed', { ...withRelease('0.7.0'), timeout: 900_000 }, () => {
  test('deploy again after an upgrade, without a new line and without a restart', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-upgrade-'));
    onTestFinished(() => rm(directory, { recursive: true, force: true }));
    const oldRelease = { version: '0.7.0', program: await buildPreviousRelease('0.7.0') };
    const newRelease = { version, program: resolve('dist/ruche.mjs') };
    const { swarm, install, featureLevel } = await startOldCluster(oldRelease, newRelease, 1, 0);
    const socket = swarm.socketOf('node1');
    const deploy = ({ program }: Release, name: string, { options = '', env }: Omit<Project, 'files'>) => {
      const words = `deploy --yes --pull never ${options}`.trim().split(' ');
      return succeed('env', ['-C', join(directory, name), nodeOf(program), program, ...words], {
        env: { DOCKER_HOST: `unix://${socket}`, ...env },
        timeoutMs: OPERATION_TIMEOUT_MS,
      });
    };

    await importImages({ socket }, { 'app:1': [] });
    for (const [name, project] of Object.entries(PROJECTS)) {
      const files = { ...project.files, '.gitignore': '.env\nkey\n' };
      for (const [path, content] of Object.entries(files)) writeProjectFile(directory, join(name, path), content);
      const commit = 'git init -q && git add . && git -c user.name=a -c user.email=a@example.com commit -qm First';
      await succeed('env', ['-C', join(directory, name), 'sh', '-c', commit]);
      await deploy(oldRelease, name, project);
    }
    const tasks = await runningTaskIds(swarm);
    await install(newRelease, 'node1');
    await expect.poll(featureLevel).toBe(LEVEL_0_8);

    // What version 0.7 has recorded is enough to notice an omission.
    await expect(deploy(newRelease, 'files', {})).rejects.toThrow('--accept file:production.yaml');
    await expect(deploy(newRelease, 'shell', {})).rejects.toThrow('--accept variable:KEY');
    for (const [name, project] of Object.entries(PROJECTS)) await deploy(newRelease, name, project);
    expect([tasks.length, await runningTaskIds(swarm)]).toEqual([10, tasks]);
  });
});
