/** What viewers and operators may do. Administrators pass every rule. */

import { type Operation, operations, V1_PREFIX, type V1Endpoint } from '../../contract/index.ts';
import type { Permissions, Privilege } from '../../model/index.ts';
import { denied } from '../http/errors.ts';
import { withV1Prefix } from '../http/route.ts';
import type { Resource, RouteInfo, Verb } from '../http/route-info.ts';
import * as backup from './backup-rules.ts';
import * as image from './image-rules.ts';
import * as read from './read-rules.ts';
import { rotatePayload } from './rotation-rules.ts';
import type { Guard, Rule, V1Rule } from './rule-context.ts';
import * as stack from './stack-rules.ts';
import * as write from './write-rules.ts';

function requiring(what: string, isMet: (permissions: Permissions) => boolean): Guard {
  return ({ permissions, exchange: { route } }) => {
    if (isMet(permissions)) return undefined;
    throw denied(`${route.method} ${route.path} requires ${what}`);
  };
}

const anyUser: Guard = () => undefined;
export const adminOnly = requiring('the admin role', ({ isAdmin }) => isAdmin);
const anyOperator = requiring('the operator role', ({ operatesAnyStack }) => operatesAnyStack);
const allStacks = requiring('a role for all stacks', ({ viewsAllStacks }) => viewsAllStacks);
const privilege = (name: Privilege) =>
  requiring(`the admin role or the privilege ${name}`, (permissions) => permissions.allows(name));
const [containers, images, nodes] = [privilege('containers'), privilege('images'), privilege('nodes')];

/** The `containers` privilege covers every container, because its holder can start a privileged one anyway. */
const containersOr =
  (rule: Rule): Rule =>
  (context) =>
    context.permissions.allows('containers') ? undefined : rule(context);

const payloadRules = (table: 'secret' | 'config') => ({
  list: read.payloads(table),
  read: read.payload(table),
  create: write.createPayload,
  update: write.updatePayload(table),
  delete: write.removePayload(table),
});

type Rules<Key extends string> = Readonly<Partial<Record<Key, Rule | 'public'>>>;

const byResource: Readonly<Partial<Record<Resource, Rules<Verb>>>> = {
  system: { read: anyUser },
  audit: { list: adminOnly },
  // The handler leaves out the entries of other stacks.
  history: { logs: anyUser },
  event: { list: allStacks },
  cluster: { read: allStacks, create: adminOnly, update: adminOnly, export: adminOnly },
  node: { list: anyUser, read: anyUser, update: nodes, delete: nodes, export: adminOnly },
  service: { list: read.services, read: read.service, logs: read.service, delete: write.operateService },
  task: { list: read.tasks, read: read.task, logs: read.task },
  stack: { read: stack.read, export: stack.change, update: stack.change, delete: stack.change },
  secret: payloadRules('secret'),
  config: payloadRules('config'),
  network: {
    list: read.networks,
    read: read.network,
    create: write.createNetwork,
    update: containers,
    delete: write.removeNetwork,
  },
  container: {
    list: containersOr(read.withSimplePatterns(read.containers)),
    read: containersOr(read.container),
    logs: containersOr(read.container),
    exec: containersOr(write.enterContainer),
    create: containers,
    update: containers,
    delete: containers,
  },
  volume: {
    list: containersOr(read.withSimplePatterns(read.volumes)),
    read: containersOr(read.volume),
    create: containers,
    update: containers,
    delete: containers,
  },
  image: {
    list: read.withSimplePatterns(read.images),
    read: read.image,
    create: images,
    update: images,
    delete: images,
    export: images,
    build: (context) => images(context) ?? image.checkBuildStack(context),
  },
  registry: { list: anyOperator, read: anyOperator },
  // The handlers of these lists filter their own responses.
  imageUpload: { list: anyUser, create: image.uploadImage, update: image.changeUpload, delete: image.changeUpload },
  registryLogin: { list: anyUser, create: image.loginToRegistry, delete: image.logoutFromRegistry },
  destination: { list: adminOnly, create: adminOnly, update: adminOnly, delete: adminOnly },
  clusterRestore: { create: adminOnly, read: adminOnly, update: adminOnly },
  recovery: { create: adminOnly, read: adminOnly },
  backupRepository: { read: adminOnly, update: adminOnly, delete: adminOnly },
  // These handlers filter their own responses, and they call the functions of `backup-rules.ts`.
  volumeRecord: {
    list: anyUser,
    read: anyOperator,
    create: anyOperator,
    export: anyOperator,
    update: backup.startOperation,
    delete: backup.startOperation,
  },
  backupRecord: { list: anyUser },
  snapshot: { list: anyOperator, create: backup.startOperation, export: anyOperator },
  // The handlers check each stack and each service of an operation.
  operation: { list: anyUser, read: anyUser, create: anyOperator, update: anyOperator },
  // The handlers check the stack of each clone.
  clone: { list: anyUser, read: anyUser, create: backup.startOperation, exec: anyOperator, delete: anyOperator },
  volumeOperation: { list: anyUser, read: anyUser, create: backup.startOperation, update: anyOperator },
  plugin: { list: anyUser, read: anyUser, update: adminOnly, delete: adminOnly },
  endpoint: { read: adminOnly, update: adminOnly },
  user: { list: adminOnly, read: adminOnly, create: adminOnly, update: adminOnly, delete: adminOnly },
  // These handlers act on the caller's own account.
  credential: { list: anyUser, create: anyUser, delete: anyUser },
  session: { read: anyUser, update: anyUser, delete: anyUser },
};

const v1Rules: { readonly [E in V1Endpoint]?: V1Rule<E> } = {
  // These handlers filter their own responses.
  'GET /feed': anyUser,
  'GET /ingress': anyUser,
  'GET /what-if': anyUser,
  'GET /logs': anyUser,
  'GET /resilience': anyUser,
  'GET /cron': anyUser,
  'GET /rebalance': anyUser,
  'GET /rebalance/plan': anyUser,
  'GET /nodes/{id}/drain-preview': anyUser,
  'GET /status': read.status,
  'GET /stacks': stack.list,
  'GET /trashed-payloads': adminOnly,
  'POST /trashed-payloads/{id}/restore': adminOnly,
  'GET /trashed-stacks': stack.listTrashed,
  'POST /stacks/{name}/previews': adminOnly,
  'GET /usage': read.clusterUsage,
  'GET /nodes/{id}/usage': read.nodeUsage,
  'POST /services/{id}/rebalance': write.operateService,
  'POST /services/{id}/rebalance/cancel': write.operateService,
  'POST /services/{id}/restart': write.restartService,
  'POST /services/{id}/rollout/promote': write.decideCanary,
  'POST /services/{id}/rollout/abort': write.decideCanary,
  'POST /services/{id}/rollout/force': write.restartService,
  'POST /services/{id}/run': write.runService,
  'POST /runs/{id}/start': write.operateService,
  'POST /runs/{id}/renew': write.operateService,
  'POST /secrets/{id}/rotate': rotatePayload('secret'),
  'POST /configs/{id}/rotate': rotatePayload('config'),
  'POST /services/{id}/backup': backup.startBackup,
  'POST /services/{id}/backup/cancel': write.operateService,
  'POST /services/{id}/runs': write.operateService,
  'POST /services/{id}/runs/stop': write.operateService,
};

const publicRules = Object.entries<Operation>(operations)
  .filter(([, { isPublic }]) => isPublic)
  .map(([endpoint]) => [endpoint, 'public'] as const);

/** The rules that depend on the format of one request or response. They take precedence. */
export const byEndpoint: Rules<string> = {
  ...withV1Prefix(v1Rules),
  ...withV1Prefix(Object.fromEntries(publicRules)),
  'GET /': 'public',
  'GET /ui': 'public',
  'GET /ui/{path:.*}': 'public',
  // This handler filters its own response.
  'GET /events': anyUser,
  [`GET ${V1_PREFIX}/stacks/{name}/revisions/{number}`]: stack.readRevision,
  'GET /info': read.info,
  'GET /swarm': read.swarm,
  'GET /services/{id}': read.serviceDocument,
  'GET /tasks/{id}': read.taskDocument,
  'POST /services/create': write.createService,
  'POST /services/{id}/update': write.updateService,
  'POST /networks/prune': adminOnly,
  'GET /containers/{id}/top': containersOr(read.processes),
  'POST /containers/{id}/exec': containersOr(write.createExec),
  'POST /containers/{id}/stop': containersOr(write.enterContainer),
  'POST /containers/{id}/kill': containersOr(write.enterContainer),
  'POST /containers/{id}/restart': containersOr(write.enterContainer),
  'POST /commit': containers,
  'GET /system/df': containers,
  // The history contains the values of `ENV` and `ARG` instructions.
  'GET /images/{name:.*}/history': images,
};

/** Returns the rule of a route. Only administrators can use a route without one, and a test reports such a route. */
export function ruleFor({ method, path, resource, verb }: RouteInfo): Rule | 'public' | undefined {
  return verb === 'unknown' ? anyUser : (byEndpoint[`${method} ${path}`] ?? byResource[resource]?.[verb]);
}
