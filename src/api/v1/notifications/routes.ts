import { messageOf, wallTime } from '../../../base/index.ts';
import type { DestinationInfo, DestinationRequest } from '../../../contract/index.ts';
import { controlError, deliveryOf, destinationWrite, putIfUnchanged, timeOfDay } from '../../../control/index.ts';
import {
  clockOffsetMs,
  type Destination,
  defaultFormat,
  destinationId,
  maskUrl,
  type Notification,
  newId,
  parseWebhookUrl,
  timestamp,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { apiError } from '../../errors.ts';
import { invalid } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json } from '../../http/response.ts';
import { commit, consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';

const DEFAULT_HEARTBEAT_SECONDS = 60;

export function notificationHandlers(ports: ApiPorts) {
  const { swarm } = ports;
  return {
    'GET /destinations': async ({ signal }) => {
      const view = await consistentView(swarm, signal);
      const destinations = Array.from(view.list('destination'), (each) => describeDestination(view, each));
      return json(destinations.sort((a, b) => a.Name.localeCompare(b.Name)));
    },
    'POST /destinations': (exchange, body) => add(ports, exchange, body),
    'POST /destinations/{id}/test': (exchange) => sendTest(ports, exchange),
    'DELETE /destinations/{id}': async (exchange) => {
      await commit(swarm, exchange.signal, 'the destination', (view) => {
        const { ID } = findDestination(view, exchange.param('id'));
        return { preconditions: [], changes: [{ kind: 'remove', table: 'destination', id: ID }] };
      });
      return json({});
    },
  } satisfies Handlers;
}

function findDestination(view: View, name: string): Destination {
  const destination = view.get('destination', destinationId(name));
  if (destination === undefined) throw controlError('object-not-found', { object: 'destination', id: name });
  return destination;
}

async function add({ swarm }: ApiPorts, exchange: Exchange, request: DestinationRequest) {
  const url = parseWebhookUrl(request.URL);
  if (url === undefined) throw invalid('the URL must start with https:// or http://, and it cannot contain spaces');
  const write = { Spec: specOf(request, url), Url: url.href, mayReplace: request.Replace === true };
  await commit(swarm, exchange.signal, 'the destination', (view, now) => destinationWrite(view, write, now));
  const view = await consistentView(swarm, exchange.signal);
  return json(describeDestination(view, findDestination(view, request.Name)));
}

function specOf(request: DestinationRequest, url: URL): Destination['Spec'] {
  const { Name, Format = defaultFormat(url), Stacks = [], ClusterName, IntervalSeconds } = request;
  if (Format !== 'heartbeat') {
    if (IntervalSeconds !== undefined) throw invalid('only the format heartbeat has an interval');
    return { Name, Format, Stacks: [...new Set(Stacks)], ...(ClusterName !== undefined && { ClusterName }) };
  }
  if (Stacks.length > 0 || ClusterName !== undefined)
    throw invalid('a heartbeat has no content, so it cannot have stacks or a cluster name');
  return { Name, Format, Stacks, IntervalMs: (IntervalSeconds ?? DEFAULT_HEARTBEAT_SECONDS) * 1_000 };
}

async function sendTest(ports: ApiPorts, exchange: Exchange) {
  const { swarm, sendNotification, clock, random } = ports;
  const view = await consistentView(swarm, exchange.signal);
  const destination = findDestination(view, exchange.param('id'));
  if (sendNotification === undefined) throw apiError('manager-not-ready');
  const { Name } = destination.Spec;
  const Message = `destination ${Name} works`;
  const notification: Notification = {
    ID: newId(random),
    Events: [{ Type: 'test', Key: 'test', Message, Time: timestamp(wallTime(clock)) }],
    OmittedEvents: 0,
    OpenProblems: destination.Internal.Open.length,
  };
  const membership = swarm.membership();
  const self = membership.kind === 'active' ? view.get('node', membership.nodeId) : undefined;
  const Node = self?.Description?.Hostname ?? 'this manager';
  try {
    await sendNotification(deliveryOf(view, destination, notification), exchange.signal);
  } catch (error) {
    throw apiError('destination-test-failed', { name: Name, node: Node, reason: messageOf(error) });
  }
  await commit(swarm, exchange.signal, 'the destination', (latest, now) => {
    const current = findDestination(latest, exchange.param('id'));
    const Internal = { ...current.Internal, DeliveredAt: timeOfDay(latest, now) };
    return putIfUnchanged('destination', { ...current, Internal });
  });
  return json({ Node });
}

/** Copies an allowlist of fields, because the URL is a secret. */
function describeDestination(view: View, { Spec, Internal }: Destination): DestinationInfo {
  const { Name, Format, Stacks, ClusterName, IntervalMs } = Spec;
  const { Url, Failure, DeliveredAt, Open, Outbox } = Internal;
  const workingState = DeliveredAt === undefined ? 'unused' : 'ok';
  return {
    Name,
    Format,
    MaskedURL: maskUrl(new URL(Url)),
    Stacks: [...Stacks],
    ...(ClusterName !== undefined && { ClusterName }),
    ...(IntervalMs !== undefined && { IntervalSeconds: IntervalMs / 1_000 }),
    State: Failure === undefined ? workingState : 'failing',
    ...(Failure && { Failure: { Reason: Failure.Reason, Since: timestamp(Failure.Since + clockOffsetMs(view)) } }),
    ...(DeliveredAt !== undefined && Format !== 'heartbeat' && { DeliveredAt }),
    OpenProblems: Open.length,
    QueuedEvents: Outbox.reduce((sum, { Events, OmittedEvents }) => sum + Events.length + OmittedEvents, 0),
  };
}
