import { describe, expect, test } from 'vitest';
import { checkResponses, cleanVerdict, singleNodeGroups } from '../../conformance/check.ts';
import { daemonDifferences } from '../../conformance/differences-daemon.ts';
import { createDaemonFixture, type EngineKind, engineKinds } from '../../support/engines.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';

// All groups run in order on each engine, because they depend on each other. The engines run concurrently, because most
// of the time is spent waiting for monitor periods.
describe.concurrent('responses of all implemented endpoints match the recording', () => {
  test.each(engineKinds)('the daemon on the %s engine', checkEngine);
});

async function checkEngine(engine: EngineKind): Promise<void> {
  const fixture = await createDaemonFixture(engine, { network: await NetworkNamespace.create() });
  try {
    expect(await checkResponses(fixture.daemon.socket, singleNodeGroups, daemonDifferences)).toEqual(cleanVerdict);
  } finally {
    await fixture.dispose();
  }
}
