import { type Difference, newerApiReason, notImplemented, versionHeader } from './difference.ts';

const trailing: readonly (string | RegExp)[] = [
  /^status: expected 20[01] got 400$/,
  'message: expected undefined got "unexpected content after JSON"',
  'contentType: expected  got application/json',
];
const trailingReason = 'Docker ignores data after the JSON document; newer engines reject it, and so does Ruche';

/** Differences in the groups for swarm management, nodes, events and leaving. */
export const swarmDifferences: readonly Difference[] = [
  {
    group: 'init',
    calls: ['swarm init: AdvertiseAddr bad port', 'swarm init: AdvertiseAddr port word'],
    expectedMismatches: [
      'status: expected 200 got 400',
      /^message: expected undefined got "advertise address must be /,
    ],
    reason: 'improvement: Docker advertises an unreachable port',
  },
  {
    group: 'init',
    calls: ['swarm init: SubnetSize 30 without pool'],
    expectedMismatches: [
      'status: expected 200 got 500',
      'message: expected undefined got "subnet size is out of range: 30"',
    ],
    reason:
      'improvement: the subnet size also applies to the default pool, so Ruche validates it without a custom pool',
  },
  {
    group: 'init',
    calls: ['swarm join: malformed token'],
    expectedMismatches: ['status: expected 500 got 400'],
    reason: 'improvement: a malformed token is a client error',
  },
  {
    group: 'init',
    calls: ['swarm join: empty token'],
    expectedMismatches: ['status: expected 503 got 400', /^message: .*connection refused.* got "invalid join token"$/],
    reason: 'improvement: a missing token is reported before any manager is contacted',
  },
  {
    group: 'init',
    calls: [/^ping on manager/],
    expectedMismatches: [
      versionHeader,
      /^header builder-version: expected undefined got [12]$/,
      'header swarm: expected undefined got active/manager',
    ],
    reason: `${newerApiReason}; the Swarm and Builder-Version headers match newer engines`,
  },
  {
    group: 'init',
    calls: ['swarm inspect', 'info on manager'],
    expectedMismatches: [/Dispatcher\.HeartbeatPeriod: expected 5000000000 got 1000000000$/],
    reason: 'improvement: agents send a heartbeat every second, so a dead node is detected within 3 s',
  },
  {
    group: 'swarm',
    calls: ['swarm update: signing cert without key', 'swarm update: external CA no URL'],
    expectedMismatches: [
      /^status: expected 200 got 400/,
      ...notImplemented.slice(1),
      /^message: .*(invalid external CA|no certificate found)/,
    ],
    reason: 'improvement: a CA certificate or an external CA that cannot work is rejected instead of ignored',
  },
  {
    group: 'swarm',
    calls: ['swarm update: election tick changed'],
    expectedMismatches: [
      'status: expected 200 got 400',
      /^message: .*Raft\.ElectionTick cannot be changed/,
      'contentType: expected  got application/json',
    ],
    reason: 'improvement: Docker stores the Raft ticks but does not use them',
  },
  {
    group: 'swarm',
    calls: ['swarm update: TaskDefaults.LogDriver', 'swarm inspect after TaskDefaults'],
    expectedMismatches: [
      'status: expected 200 got 400',
      /^message: .*TaskDefaults\.LogDriver is not supported/,
      /^contentType: /,
      // The rejected update also leaves the rest of the spec unchanged.
      /^\.(Version\.Index|Spec\.(Orchestration|Raft|Dispatcher|CAConfig)\.\w+): /,
    ],
    reason: 'improvement: Docker accepts a default log driver but does not use it',
  },
  { group: 'swarm', calls: ['swarm update: trailing garbage'], expectedMismatches: trailing, reason: trailingReason },
  { group: 'nodes', calls: ['node update: trailing garbage'], expectedMismatches: trailing, reason: trailingReason },
  {
    group: 'service-create',
    calls: [/^service create: trailing/],
    expectedMismatches: trailing,
    reason: trailingReason,
  },
  ...['secret', 'config'].map((kind) => ({
    group: `${kind}s`,
    calls: [`${kind} create: templating other`, `${kind} list`],
    expectedMismatches: [
      'status: expected 201 got 400',
      /^message: .*unknown templating driver/,
      ': 9 items expected, got 8',
    ],
    reason:
      'improvement: Docker accepts a nonexistent templating driver; Ruche rejects it, so the list has one item fewer',
  })),
];
