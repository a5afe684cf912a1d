// Makes the README's picture of the dashboard. Run `npm start` first, and then `node tools/screenshot.ts [LAB]`.
// It adds a stack of idle services to that lab.
import { callApi } from '../src/client/index.ts';
import { findLab, hostPaths } from '../src/lab/index.ts';
import { launchBrowser, startLabDashboard } from '../test/support/browser.ts';

const CONFLICT = 409;
const replicas = { web: 14, api: 11, cache: 5, queue: 7, db: 2 };

const lab = await findLab(process.argv[2]);
for (const [name, Replicas] of Object.entries(replicas)) {
  const body = {
    Name: `shop_${name}`,
    Labels: { 'com.docker.stack.namespace': 'shop' },
    Mode: { Replicated: { Replicas } },
    TaskTemplate: {
      ContainerSpec: { Image: 'ippontrain/poule:v0.0.1', Command: ['sh', '-c', 'echo ready; exec sleep 1d'] },
      Resources: { Reservations: { NanoCPUs: 250e6, MemoryBytes: 2 ** 29 } },
    },
  };
  const response = await callApi(hostPaths(lab, { name: 'node1' }).socket, '/services/create', { body });
  if (!response.ok && response.status !== CONFLICT) throw new Error(response.message);
}

await using browser = await launchBrowser();
const dashboard = await startLabDashboard(lab.name);
try {
  const page = await browser.newPage({
    viewport: { width: 1440, height: 730 },
    deviceScaleFactor: 1.5,
    colorScheme: 'dark',
    reducedMotion: 'reduce',
  });
  page.setDefaultTimeout(120_000);
  await page.goto(dashboard.link);
  for (const [name, count] of Object.entries(replicas)) await page.getByText(`shop_${name}${count}/${count}`).waitFor();
  await page.getByLabel('Kill node1', { exact: true }).waitFor();
  await page.screenshot({ path: 'docs/images/dashboard.png' });
} finally {
  dashboard.stop();
}
