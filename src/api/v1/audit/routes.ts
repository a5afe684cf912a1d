import { messageOf, RucheError, withTimeout } from '../../../base/index.ts';
import {
  type AuditRecord,
  type AuditReport,
  auditLimit,
  auditReportSchema,
  auditResults,
} from '../../../contract/index.ts';
import { newest } from '../../../history/index.ts';
import { findViolation, type Node, nameOf, parseInstant } from '../../../model/index.ts';
import { forward } from '../../docker/remote/forward.ts';
import { apiError } from '../../errors.ts';
import { readObject } from '../../http/body.ts';
import type { Exchange } from '../../http/exchange.ts';
import type { QueryParams } from '../../http/query.ts';
import { json } from '../../http/response.ts';
import { findObject } from '../../lookup/objects.ts';
import { requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Handlers, ParameterOf } from '../handlers.ts';

const NODE_TIMEOUT_MS = 10_000;

export function auditHandlers(ports: ApiPorts) {
  return {
    'GET /audit': async (exchange) => json(await collect(ports, exchange)),
  } satisfies Handlers;
}

/** Merges the records of the selected nodes. It needs no leader, because the log matters most during an incident. */
async function collect(ports: ApiPorts, exchange: Exchange<ParameterOf<'GET /audit'>>): Promise<AuditReport> {
  const { swarm, audit } = ports;
  const { matches, limit } = parseQuery(exchange.queryParams);
  const readLocal = async () => (await audit?.query(matches, limit)) ?? [];
  const selected = exchange.queryParams.get('node');
  if (exchange.caller.kind === 'node' || (!selected && swarm.manager() === undefined))
    return { Records: await readLocal(), Missing: [] };
  const view = requireManager(swarm).view();
  const membership = swarm.membership();
  const self = 'nodeId' in membership ? membership.nodeId : undefined;
  const nodes = selected ? [findObject(view, 'node', selected)] : [...view.find('node', 'has', 'managerStatus')];
  const Missing: AuditReport['Missing'] = [];
  const lists = await Promise.all(
    nodes.map(async (node) => {
      const Node = nameOf('node', node) || node.ID;
      try {
        const records = await (node.ID === self ? readLocal() : readRemote(ports, node, exchange));
        return records.map((record) => ({ ...record, Node }));
      } catch (error) {
        const isUnreachable = error instanceof RucheError && error.code === 'task-node-unreachable';
        Missing.push({ Node, Error: isUnreachable ? String(error.params.reason) : messageOf(error) });
        return [];
      }
    }),
  );
  // This closes the tunnels to the nodes that have not responded.
  if (Missing.length > 0) exchange.cancel('the request has ended');
  return { Records: newest(lists.flat(), limit), Missing };
}

async function readRemote(ports: ApiPorts, node: Node, exchange: Exchange): Promise<AuditRecord[]> {
  const response = await withTimeout(ports.clock, { what: 'reading the records', timeoutMs: NODE_TIMEOUT_MS }, () =>
    forward(ports, node.ID, exchange, { isStream: false, upgradeBody: undefined, onStreamEnd: () => undefined }),
  );
  const body = response.kind === 'bytes' ? readObject(response.body) : {};
  if (findViolation(auditReportSchema, body) === undefined) return (body as AuditReport).Records;
  throw apiError('task-node-unreachable', { node: node.ID, reason: String(body.message ?? 'its response is invalid') });
}

function parseQuery(query: QueryParams<ParameterOf<'GET /audit'>>): {
  matches: (record: AuditRecord) => boolean;
  limit: number;
} {
  const invalid = (name: ParameterOf<'GET /audit'>, expected: string) =>
    apiError('query-invalid', { name, value: query.get(name) ?? '', expected });
  const [since, until] = (['since', 'until'] as const).map((name) => {
    const text = query.get(name);
    if (!text) return undefined;
    const instant = parseInstant(text);
    if (instant === undefined) throw invalid(name, 'an RFC 3339 time');
    return new Date(instant).toISOString();
  });
  const [user, action, object, result] = (['user', 'action', 'object', 'result'] as const).map((name) =>
    query.get(name),
  );
  if (result && !auditResults.some((known) => known === result))
    throw invalid('result', `one of ${auditResults.join(', ')}`);
  const limit = Number(query.get('limit') ?? auditLimit.default);
  if (!Number.isInteger(limit) || limit < 1 || limit > auditLimit.maximum)
    throw invalid('limit', `a number from 1 to ${auditLimit.maximum}`);
  const matches = (record: AuditRecord) =>
    (!since || record.Time >= since) &&
    (!until || record.Time <= until) &&
    (!user || record.User?.toLowerCase() === user.toLowerCase()) &&
    (!action || `.${record.Action}.`.includes(`.${action}.`)) &&
    (!object || namesIn(record).some((name) => name.startsWith(object))) &&
    (!result || record.Result === result);
  return { matches, limit };
}

/** A deployment, a restart or a rotation is also found by each service that it has changed. */
function namesIn({ Object: object = '', Details }: AuditRecord): string[] {
  return [object, ...object.split(','), ...(Details?.services?.split(',') ?? [])];
}
