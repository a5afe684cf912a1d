import { type Difference, newVersions, notBuilt, versionHeader } from './difference.ts';

const trailing: readonly (string | RegExp)[] = [
  /^status: expected 20[01] got 400$/,
  'message: expected undefined got "unexpected content after JSON"',
  'contentType: expected  got application/json',
];
const trailingReason = 'Docker ignores what follows the document; newer engines refuse it, and so do we';

/** Differences of the groups about the swarm itself, its nodes, its events and its end. */
export const swarmDifferences: readonly Difference[] = [
  {
    group: 'init',
    calls: ['swarm init: AdvertiseAddr bad port', 'swarm init: AdvertiseAddr port word'],
    ours: ['status: expected 200 got 400', /^message: expected undefined got "advertise address must be /],
    reason: 'better: Docker advertises a port that nobody can reach',
  },
  {
    group: 'init',
    calls: ['swarm join: malformed token'],
    ours: ['status: expected 500 got 400'],
    reason: 'better: a malformed token is the caller’s fault',
  },
  {
    group: 'init',
    calls: ['swarm join: empty token'],
    ours: ['status: expected 503 got 400', /^message: .*connection refused.* got "invalid join token"$/],
    reason: 'better: a missing token is told before anybody is called',
  },
  {
    group: 'init',
    calls: [/^ping on manager/],
    ours: [
      versionHeader,
      'header builder-version: expected undefined got 2',
      'header swarm: expected undefined got active/manager',
    ],
    reason: `${newVersions}; the headers Swarm and Builder-Version are those of newer engines`,
  },
  {
    group: 'init',
    calls: ['swarm inspect', 'info on manager'],
    ours: [/Dispatcher\.HeartbeatPeriod: expected 5000000000 got 1000000000$/],
    reason: 'better: agents are heard every second, so that a dead node is noticed within 3 s',
  },
  {
    group: 'swarm',
    calls: ['swarm update: signing cert without key', 'swarm update: external CA no URL'],
    ours: [...notBuilt, /^message: .*authorities outside of the swarm/],
    reason:
      'the managers sign certificates themselves: an authority whose key stays elsewhere is refused with what to do',
  },
  { group: 'swarm', calls: ['swarm update: trailing garbage'], ours: trailing, reason: trailingReason },
  { group: 'nodes', calls: ['node update: trailing garbage'], ours: trailing, reason: trailingReason },
  { group: 'service-create', calls: [/^service create: trailing/], ours: trailing, reason: trailingReason },
  ...['secret', 'config'].map((kind) => ({
    group: `${kind}s`,
    calls: [`${kind} create: templating other`, `${kind} list`],
    ours: ['status: expected 201 got 400', /^message: .*unknown templating driver/, ': 9 items expected, got 8'],
    reason: 'better: Docker takes a templating driver that does not exist; the list lacks that one',
  })),
];
