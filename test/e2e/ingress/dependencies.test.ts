// Replaces the services behind a site while visitors use it. Each of them has a volume, so it stops first.

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { labHostAddress } from '../../../src/lab/index.ts';
import { commandsOn } from '../../support/backups.ts';
import { waitFor } from '../../support/command.ts';
import { statusOf } from '../../support/ingress/client.ts';
import { visitDuring } from '../../support/ingress/note-visitors.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { OPERATION_TIMEOUT_MS, TEST_TIMEOUT_MS } from '../../support/timing.ts';

const DOCKERFILE = `FROM busybox
COPY index.cgi /www/cgi-bin/
EXPOSE 80
STOPSIGNAL SIGKILL
CMD ["httpd", "-f", "-h", "/www"]
`;

/** The page fails unless the API responds. It calls that late, so a request is in progress when the API is replaced. */
const PAGE = `#!/bin/sh
[ -z "$API" ] || sleep 0.5
[ -z "$API" ] || wget -q -O /dev/null "$API" || echo 'Status: 500 No API'
printf 'Content-Type: text/plain\\r\\n\\r\\nok'
`;

/** The API listens only after two seconds. The worker is ready only when the test lets it. */
const composeFile = (version: number, options: string) => `services:
  web:
    build: .
    environment: {API: "http://api/"}
    depends_on: [api, worker]
    labels: {ruche.http.host: shop.test, ruche.http.port: "80", ruche.http.tls: "off", ruche.http.wait: 10m}
  api:
    build: .
    command: sh -c "sleep 2; exec httpd -f -h /www ${options}"
    environment: {VERSION: "${version}"}
    volumes: [api:/data]
  worker:
    build: .
    command: sleep 100000
    healthcheck: {test: "test ! -e /data/blocked", interval: 1h, start_period: 1h, start_interval: 1s}
    volumes: [worker:/data]
volumes: {api: {}, worker: {}}
`;

describe('the services behind a site', { timeout: TEST_TIMEOUT_MS }, () => {
  let swarm: LabSwarm;
  let root: string;
  const { ruche, docker, runningTask } = commandsOn(() => swarm.socketOf('node1'));
  const visit = () =>
    statusOf({
      name: 'shop.test',
      host: labHostAddress(swarm.lab, { name: 'node1' }),
      signal: AbortSignal.timeout(OPERATION_TIMEOUT_MS),
    });

  async function release(version: number, options = ''): Promise<string> {
    await writeFile(join(root, 'compose.yaml'), composeFile(version, options));
    return await ruche('deploy --yes --name shop --builder cluster', ['-f', join(root, 'compose.yaml')]);
  }

  beforeAll(async () => {
    root = await mkdtemp(join(tmpdir(), 'ruche-e2e-dependencies-'));
    await writeFile(join(root, 'Dockerfile'), DOCKERFILE);
    await writeFile(join(root, 'index.cgi'), PAGE, { mode: 0o755 });
    swarm = await LabSwarm.up(`dependencies-${process.pid}`, { managers: 1, workers: 0 }, '--separate-images');
    await ruche('ingress enable');
    await release(1);
    await waitFor('the site responds', async () => (await visit()) === 200, OPERATION_TIMEOUT_MS);
  }, TEST_TIMEOUT_MS);

  afterAll(async () => {
    await swarm?.down();
    await rm(root, { recursive: true, force: true });
  }, TEST_TIMEOUT_MS);

  test.each([
    ['a release', () => release(2)],
    ['a new command', () => release(2, '-v')],
    ['an automatic rollback', () => expect(release(3, '--unknown')).rejects.toThrow(/back at revision/)],
    ['a restart', () => ruche('restart shop_api')],
  ])('%s of an API fails no request', async (_name, change) => {
    const { id } = await runningTask('shop_api');
    const visits = await visitDuring(['node1'], visit, change);
    await runningTask('shop_api', id);
    expect(visits.filter(({ status }) => status !== 200)).toEqual([]);
  });

  test('no request waits for a worker that listens on no port', async () => {
    await ruche('exec shop_worker touch /data/blocked');
    await ruche('restart --detach shop_worker');
    const states = () => docker('service ps --format {{.CurrentState}} shop_worker');
    await expect.poll(states, { timeout: OPERATION_TIMEOUT_MS }).toContain('Starting');
    expect(await visit()).toBe(200);
  });
});
