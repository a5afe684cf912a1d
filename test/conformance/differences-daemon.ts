import type { Difference } from './difference.ts';

/** Differences that appear only with a real daemon on a real host, using either engine. */
export const daemonDifferences: readonly Difference[] = [
  {
    group: 'init',
    calls: ['swarm init: AdvertiseAddr missing'],
    expectedMismatches: [
      'status: expected 400 got 200',
      /^message: expected .*could not .*choose an IP address.* got undefined$/,
    ],
    reason: 'the recording host had several addresses; on a host with one address, Ruche uses it, as Docker does',
    mayMatch: true,
  },
  {
    group: 'tasks',
    calls: ['tasks list: image missing'],
    expectedMismatches: [/^\S+: expected "No such image: (\S+)" got "No such image: \1 \(pull: .+\)"$/],
    reason: 'improvement: the task error explains why the image could not be pulled',
  },
  {
    group: 'leave',
    calls: ['network inspect: new ingress'],
    expectedMismatches: ['.Peers: extra "<any>"'],
    reason: 'a node joins a new ingress network within milliseconds, so the request may arrive before or after it does',
    mayMatch: true,
  },
];
