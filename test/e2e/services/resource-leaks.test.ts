import { expect, test } from 'vitest';
import { waitFor } from '../../support/command.ts';
import { createDaemonFixture, type EngineKind } from '../../support/engines.ts';
import { findLeftovers, waitForNoLeftovers } from '../../support/leftovers.ts';
import { startService } from '../../support/services.ts';

test.each<EngineKind>(['embedded', 'docker'])('a daemon on the %s engine leaks no resources', async (engine) => {
  const fixture = await createDaemonFixture(engine);
  const { daemon } = fixture;
  const markers = [daemon.directory];
  try {
    await daemon.initSwarm();
    await startService(daemon, 'web', { replicas: 3, flags: ['--mount', 'type=volume,source=kept,target=/data'] });
    const ids = (await daemon.dockerOk(['ps', '-q', '--no-trunc'])).split('\n');
    // Network namespaces are named after task IDs.
    const tasks = (await daemon.dockerOk(['service', 'ps', '-q', '--no-trunc', 'web'])).split('\n');
    markers.push(...ids, ...tasks);
    for (const id of ids) await daemon.dockerOk(['exec', id, 'true']);
    expect(findLeftovers(markers).processes.length).toBeGreaterThan(0);
    // Kill the daemon, so that its successor has to find and clean up the resources that it created.
    await daemon.kill();
    await daemon.launch();
    await waitFor('the daemon has restarted', async () => (await daemon.get('/services')).status === 200);
  } finally {
    await fixture.dispose();
  }
  await waitForNoLeftovers(markers);
});
