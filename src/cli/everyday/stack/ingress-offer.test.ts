import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { Plan } from '../../../contract/index.ts';
import { LETS_ENCRYPT_DIRECTORY, type ServiceSpec } from '../../../model/index.ts';
import { enablesIngress, offerIngress } from './ingress-offer.ts';

const details = [
  { Code: 'ingress-disabled', Subject: 'web', Message: 'web: not served' },
  { Code: 'outage', Subject: 'db', Message: 'db: expect an outage' },
];
const plan = { Warnings: details.map(({ Message }) => Message), WarningDetails: details } as Plan;
const proxy: ServiceSpec = { EndpointSpec: { Ports: [{ TargetPort: 443, PublishedPort: 443 }] } };

interface Situation {
  readonly role?: string;
  readonly ingress?: object;
  readonly live?: readonly ServiceSpec[];
  readonly deployed?: readonly ServiceSpec[];
}

async function offer({ role = 'admin', ingress, live = [], deployed = [] }: Situation): Promise<Plan> {
  const defaults = { HTTPPort: 80, HTTPSPort: 443, DefaultTLS: 'acme', ACMEDirectory: LETS_ENCRYPT_DIRECTORY };
  const responses: Record<string, unknown> = {
    session: { User: { Grants: [{ Role: role }] } },
    ingress: { Enabled: false, ...defaults, ...ingress },
    services: live.map((Spec) => ({ Spec })),
  };
  const socket = join(tmpdir(), `ruche-offer-${randomUUID()}`);
  const server = createServer(({ url = '' }, response) => {
    response.end(JSON.stringify(responses[url.replace(/.*\//, '')]));
  });
  onTestFinished(() => void server.close());
  await once(server.listen(socket), 'listening');
  return await offerIngress(socket, plan, deployed);
}

test('replaces the warning about the first route with the offer, and names the terms of the CA', async () => {
  const offered = await offer({});
  expect(enablesIngress(offered)).toBe(true);
  expect(offered.Warnings).toEqual([
    expect.stringContaining('enables the ingress on ports 80 and 443 of all nodes'),
    expect.stringContaining("Let's Encrypt. Ordering one accepts the terms"),
    'db: expect an outage',
  ]);
});

test.each<[string, Situation]>([
  ['the user is no administrator', { role: 'operator' }],
  ['an administrator has disabled the ingress', { ingress: { CACertificate: 'PEM' } }],
  ['a service publishes one of its ports', { live: [proxy] }],
  ['the plan publishes one of its ports', { deployed: [proxy] }],
])('keeps the warning if %s', async (_name, situation) => {
  expect(await offer(situation)).toBe(plan);
});
