import { COMMAND } from '../../commands/index.ts';
import { HOLD_LABEL } from '../cluster/feature-level.ts';
import { affinityTargetsType, placementNodeType } from './affinity-label.ts';
import { backupLabels } from './backup-labels.ts';
import { containerOptionLabels } from './container-options.ts';
import { cronType, timeZoneType } from './cron.ts';
import { encryptionLabels } from './encryption-labels.ts';
import { ingressLabels } from './ingress-labels.ts';
import { lifecycleLabels } from './lifecycle-labels.ts';
import { limitLabels } from './limit-labels.ts';
import { portLabels } from './port-labels.ts';
import { probeLabels } from './probe-labels.ts';
import { projectLabels } from './project-labels.ts';
import type { LabelRule } from './rule.ts';
import {
  balancingAlgorithms,
  booleanType,
  budgetType,
  canarySizeType,
  choiceType,
  durationType,
  meshType,
  passIntervalType,
  pathListType,
  positiveDurationType,
  promotionType,
  retentionType,
  textType,
  volumeAffinities,
  wholeNumberType,
} from './value-types.ts';

/** Every label that Ruche reads from a spec. Add one only once it is implemented; see docs/checklists/new-label.md. */
export const labelRegistry = {
  'ruche.api.role': {
    scope: 'service',
    type: choiceType(['viewer']),
    privilege: 'label',
    description:
      'Gives the tasks a read-only API socket for service discovery at /var/run/docker.sock, on managers and workers. Adding or removing this label replaces the tasks.',
  },
  ...backupLabels,
  'ruche.dns.publish-unhealthy': {
    scope: 'service',
    type: booleanType,
    privilege: 'none',
    default: 'false',
    description:
      'Lists tasks in DNS while they are starting, before their first successful health check, and while they are not ready, so that the members of a clustered application can find each other. The VIP and published ports still use only healthy tasks.',
  },
  'ruche.autoscale.cpu': {
    scope: 'service',
    type: wholeNumberType('percentage', 1_000),
    privilege: 'none',
    description:
      'Sets the average CPU usage that autoscaling aims for, as a share of the reservation, or else of the limit.',
  },
  'ruche.autoscale.max': {
    scope: 'service',
    type: wholeNumberType('count', 10_000),
    privilege: 'none',
    description:
      'Turns on autoscaling, and sets the most replicas that it may run. It needs ruche.autoscale.cpu or ruche.autoscale.memory.',
  },
  'ruche.autoscale.memory': {
    scope: 'service',
    type: wholeNumberType('percentage', 1_000),
    privilege: 'none',
    description:
      'Sets the average memory usage that autoscaling aims for, as a share of the reservation, or else of the limit.',
  },
  'ruche.autoscale.min': {
    scope: 'service',
    type: wholeNumberType('count', 10_000),
    privilege: 'none',
    default: '1',
    description: 'Sets the fewest replicas that autoscaling may run.',
  },
  'ruche.autoscale.window': {
    scope: 'service',
    type: positiveDurationType,
    privilege: 'none',
    default: '5m',
    description: 'Sets how long fewer replicas must have been enough before autoscaling removes any.',
  },
  'ruche.cron.concurrency': {
    scope: 'service',
    type: choiceType(['skip', 'replace', 'allow']),
    privilege: 'none',
    default: 'skip',
    description:
      'Controls what happens at a scheduled time while a run is active: the time is skipped, the new run replaces the active one, or both run.',
  },
  'ruche.cron.schedule': {
    scope: 'service',
    type: cronType,
    privilege: 'none',
    description: 'Runs a job at these times, instead of when it is created or updated.',
  },
  'ruche.cron.suspend': {
    scope: 'service',
    type: booleanType,
    privilege: 'none',
    default: 'false',
    description: 'Pauses the schedule. Active runs continue, and the times that pass are not made up for.',
  },
  'ruche.cron.timeout': {
    scope: 'service',
    type: positiveDurationType,
    privilege: 'none',
    description: 'Stops and fails a run that takes longer than this, including its retries.',
  },
  'ruche.cron.timezone': {
    scope: 'service',
    type: timeZoneType,
    privilege: 'none',
    defaultText: 'UTC',
    description: 'Sets the time zone of ruche.cron.schedule.',
  },
  'ruche.drain.order': {
    scope: 'service',
    type: choiceType(['stop-first', 'start-first']),
    privilege: 'none',
    defaultText: "the service's update order",
    description:
      'Controls whether a task on a drained node stops before its replacement starts (stop-first) or after its replacement is running (start-first).',
  },
  'ruche.drain.timeout': {
    scope: 'service',
    type: durationType,
    privilege: 'none',
    default: '10m',
    description:
      'Sets how long a task on a drained node waits for its replacement to start running. After this time, the task is stopped anyway.',
  },
  ...ingressLabels,
  'ruche.image.watch': {
    scope: 'service',
    type: positiveDurationType,
    privilege: 'none',
    description:
      "Checks the tag of the service's image at this interval, and starts a rolling update when the tag refers to another image. An image that was rolled back is not deployed again.",
  },
  'ruche.lb': {
    scope: 'service',
    type: choiceType(balancingAlgorithms),
    privilege: 'none',
    default: 'round-robin',
    description:
      'Selects the load-balancing algorithm. With round-robin, tasks receive connections in rotation. With random, each connection goes to a random task. With source, a client always reaches the same task as long as the set of tasks does not change.',
  },
  'ruche.max-unavailable': {
    scope: 'service',
    type: budgetType,
    privilege: 'none',
    defaultText: '1 with ruche.probe.primary, and otherwise unlimited',
    description:
      'Keeps updates, drains and moves from stopping a ready task if more than this many replicas would then be unavailable. Replicas that are already down or not ready count too.',
  },
  'ruche.mesh': {
    scope: 'service',
    type: meshType,
    privilege: 'none',
    default: 'keep',
    description:
      "Controls how the routing mesh forwards connections on published ports. With keep, tasks see the client's IP address. With snat, they see the address of the node that received the connection, as in Swarm. With local, each node forwards only to its own tasks.",
  },
  'ruche.network.forwarding': {
    scope: 'service',
    type: booleanType,
    privilege: 'label',
    default: 'false',
    description:
      "Lets the service's tasks forward the packets of others on their networks, as a VPN gateway does. They can then send from any source address. The service must have the NET_ADMIN capability.",
  },
  'ruche.placement.apart': {
    scope: 'service',
    type: affinityTargetsType,
    privilege: 'none',
    description:
      'Keeps the tasks off the nodes that run these services of the same stack. With `@zone`, it keeps them out of the same zone, as defined by that node label. With `:prefer`, the rule never blocks or moves a task. A service can name itself.',
  },
  'ruche.placement.node': {
    scope: 'service',
    type: placementNodeType,
    privilege: 'none',
    description: `Keeps the service and its group on this node, or with auto on one that the scheduler chooses. Unlike a constraint, it lets the group follow its data after a move or a restore. An entry of ruche.placement.with is then only a preference until the other service names this one too. The command ${COMMAND.deploy} sets it for services that assume one machine. With any, that command groups the service only for shared volumes.`,
  },
  'ruche.placement.with': {
    scope: 'service',
    type: affinityTargetsType,
    privilege: 'none',
    description:
      'Runs the tasks only on the nodes that run these services of the same stack. It takes `@zone` and `:prefer` as ruche.placement.apart does. Services that require each other are placed and moved as one group.',
  },
  'ruche.rebalance': {
    scope: 'service',
    type: choiceType(['manual', 'auto', 'never']),
    privilege: 'none',
    default: 'manual',
    description: `Controls when running tasks move to restore their spread. With manual, only ${COMMAND.rebalance} moves them. With auto, they also move once a node has been available for 5 minutes. With never, they stay.`,
  },
  'ruche.unreachable.action': {
    scope: 'service',
    type: choiceType(['keep', 'stop']),
    privilege: 'none',
    default: 'keep',
    description:
      'Controls what a node does with a task when it has lost the managers. With stop, it kills the task after 20 seconds, and the replacement waits for that, so that a replica never runs twice. A change replaces the tasks. A service with a standby, or one replica with a writable network volume, stops in the same way, unless the label is set to keep.',
  },
  'ruche.unreachable.timeout': {
    scope: 'service',
    type: durationType,
    privilege: 'none',
    default: '0s',
    description:
      'Sets how long Ruche waits before replacing a task on a node that is down. If the node returns within this time, the task keeps running.',
  },
  'ruche.update.canary': {
    scope: 'service',
    type: canarySizeType,
    privilege: 'none',
    description:
      'Limits each update to this many replicas, or to this share of them, until it is promoted. The other replicas keep the previous version.',
  },
  'ruche.update.promote': {
    scope: 'service',
    type: promotionType,
    privilege: 'none',
    default: 'manual',
    description: `Sets when a canary is promoted: only by ${COMMAND.rolloutPromote} (manual), or also once all its tasks have run for this long without a failure.`,
  },
  'ruche.update.compare': {
    scope: 'service',
    type: booleanType,
    privilege: 'none',
    default: 'true',
    description: `Makes ${COMMAND.deploy} fail a release that no longer listens, responds at its routes and published ports, or serves its visitors as the previous one did.`,
  },
  'ruche.update.deadline': {
    scope: 'service',
    type: positiveDurationType,
    privilege: 'none',
    defaultText: 'the start period of the readiness probe, if there is one',
    description:
      'Sets how long a new task may take to start during an update, not counting the wait for the old task to stop. A task that takes longer counts as an update failure.',
  },
  'ruche.volume.affinity': {
    scope: 'service',
    type: choiceType(volumeAffinities),
    privilege: 'none',
    defaultText: 'require for one replica, and otherwise prefer',
    description:
      'Controls whether a task with a writable local volume stays on the node that has its data. With prefer, it moves only if that node is not eligible or has been down for 60 seconds. With require, it never moves. With none, it is placed like any other task, as in Swarm.',
  },
  'ruche.volume.ignore': {
    scope: 'service',
    type: pathListType,
    privilege: 'none',
    description:
      'Lists the paths in the container that are scratch space or shared storage, such as /cache,/mnt/media. What is mounted there does not tie a task to a node. The path of a bind mount on the host can be listed instead.',
  },
  'ruche.volume.shared': {
    scope: 'service',
    type: pathListType,
    privilege: 'none',
    description:
      'Lists the paths in the container whose volume or host path the service may write to, although a service with the same name or image in another stack uses it. Two database servers can never share their data.',
  },
  'ruche.volume.nodes': {
    scope: 'service',
    type: textType,
    privilege: 'none',
    description:
      'Lists the hostnames of the nodes that already have the local volumes of the replicas, in the order of their slots, such as db1,db2. A replica that has not run yet waits for its node. An empty entry allows any node.',
  },
  'ruche.volume.rebuild': {
    scope: 'service',
    type: booleanType,
    privilege: 'none',
    default: 'false',
    description:
      'Declares that the replicas copy their data from each other. A replica whose node was removed starts with empty volumes on another node, while another replica is ready. A dump is restored into one replica, and the others then start empty. It implies ruche.volume.affinity=require.',
  },
  'ruche.volume.snapshots': {
    scope: 'service',
    type: retentionType,
    canBeOff: true,
    privilege: 'none',
    description:
      "Takes a snapshot of the service's volumes every five minutes, and keeps that history on their node for this long, such as 24h or 7d. Backups and exports then read a snapshot while the service runs. Turning it on or off copies the data, with a short stop. It implies ruche.volume.affinity=require.",
  },
  'ruche.volume.standby': {
    scope: 'service',
    type: passIntervalType,
    canBeOff: true,
    privilege: 'none',
    description:
      "Updates a copy of the service's volumes on another node at this interval, such as 10s. The service continues there if its node is drained or fails. A failure normally loses about one interval of writes, and a drain loses none. An automatic failover needs three managers. It implies ruche.volume.snapshots=24h. Turning it on or off replaces the tasks.",
  },
  ...containerOptionLabels,
  ...portLabels,
  ...probeLabels,
  ...lifecycleLabels,
  ...projectLabels,
  ...limitLabels,
  ...encryptionLabels,
  'ruche.limits.old-runc': {
    scope: 'cluster',
    type: choiceType(['refuse', 'allow']),
    privilege: 'none',
    default: 'refuse',
    description:
      'Decides whether operators can run new code while a node has a runc with known container escapes, through which they could become root there. A lab allows it.',
  },
  'ruche.eviction.pause': {
    scope: 'cluster',
    type: durationType,
    privilege: 'none',
    default: '30s',
    description:
      'Sets how long Ruche waits before rescheduling tasks when more than a third of the nodes, and at least three, become unreachable together. A value of 0s reschedules them immediately.',
  },
  [HOLD_LABEL]: {
    scope: 'cluster',
    type: booleanType,
    privilege: 'none',
    default: 'false',
    description: `Keeps the feature level from rising, so that an upgrade can be undone. The command ${COMMAND.clusterHold} sets it.`,
  },
} as const satisfies Readonly<Record<string, LabelRule>>;
