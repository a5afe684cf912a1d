import { expect, test } from 'vitest';
import { asExpected, checkAnswers } from '../../conformance/check.ts';
import { daemonDifferences } from '../../conformance/differences-daemon.ts';
import { twoNodesDifferences } from '../../conformance/differences-two-nodes.ts';
import { importBusybox } from '../../support/busybox.ts';
import { Daemon } from '../../support/daemon.ts';
import { OwnNetwork } from '../../support/network.ts';

test('a second node joins, is refused, shown and removed as recorded', { timeout: 240_000 }, async () => {
  const network = await OwnNetwork.make();
  const daemons: Daemon[] = [];
  try {
    for (let at = 0; at < 2; at++) {
      const daemon = await Daemon.start({ engine: 'embedded', network });
      daemons.push(daemon);
      await importBusybox(daemon);
    }
    const [first, second] = daemons;
    if (first === undefined || second === undefined) throw new Error('there are two daemons');
    const two = { second: { socket: second.socket, address: '127.0.0.2' } };
    expect(
      await checkAnswers(first.socket, ['init', 'two-nodes'], [...daemonDifferences, ...twoNodesDifferences], two),
    ).toEqual(asExpected);
  } finally {
    for (const daemon of daemons.reverse()) await daemon.dispose();
    await network.dispose();
  }
});
