import {
  controlError,
  payloadUpdate,
  requestedPayloadCreation,
  requestedPayloadRemoval,
} from '../../../control/index.ts';
import {
  type Config,
  configSpecSchema,
  type PayloadKind,
  present,
  type Secret,
  type SecretSpec,
  secretSpecSchema,
} from '../../../model/index.ts';
import { commitWrite } from '../../access/commit-write.ts';
import { apiError } from '../../errors.ts';
import { MAX_DATA_BODY_BYTES, readDocument } from '../../http/body.ts';
import type { Exchange } from '../../http/exchange.ts';
import { allowKeys, anyValue, labelsMatch, parseFilters } from '../../http/filters.ts';
import { parseVersionParam } from '../../http/query.ts';
import { type ApiResponse, empty, json, list } from '../../http/response.ts';
import { type Route, route } from '../../http/route.ts';
import { findObject, findSubject } from '../../lookup/objects.ts';
import { commit, consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';

/** Routes for secrets and configs. Only their labels can be updated, and a secret's data is never returned. */
export function secretAndConfigRoutes(ports: ApiPorts): readonly Route[] {
  return (['secret', 'config'] as const).flatMap((table): Route[] => [
    route(`GET /${table}s`, table, 'list', (exchange) => listData(ports, exchange, table)),
    route(`GET /${table}s/{id}`, table, 'read', (exchange) => inspectData(ports, exchange, table)),
    route(`POST /${table}s/create`, table, 'create', (exchange) => createData(ports, exchange, table)),
    route(`POST /${table}s/{id}/update`, table, 'update', (exchange) => updateData(ports, exchange, table)),
    route(`DELETE /${table}s/{id}`, table, 'delete', (exchange) => deleteData(ports, exchange, table)),
  ]);
}

async function listData(ports: ApiPorts, exchange: Exchange, table: PayloadKind): Promise<ApiResponse> {
  const filters = parseFilters(exchange.query);
  const view = await consistentView(ports.swarm, exchange.signal);
  allowKeys(filters, 'id', 'name', 'label', ...(table === 'secret' ? ['names'] : []));
  return list(view.list(table), (object) => {
    const name = object.Spec.Name ?? '';
    const isMatch =
      !object.Internal.IsHidden &&
      anyValue(filters, 'id', (prefix) => object.ID.startsWith(prefix)) &&
      anyValue(filters, 'name', (prefix) => name.toLowerCase().startsWith(prefix.toLowerCase())) &&
      anyValue(filters, 'names', (exactName) => name === exactName) &&
      labelsMatch(filters, 'label', object.Spec.Labels);
    return isMatch ? present(table, object, exchange.apiMinor) : undefined;
  });
}

async function inspectData(ports: ApiPorts, exchange: Exchange, table: PayloadKind): Promise<ApiResponse> {
  const view = await consistentView(ports.swarm, exchange.signal);
  const object = requireVisible(table, findObject(view, table, exchange.param('id')), exchange);
  return json(present(table, object, exchange.apiMinor));
}

async function createData(ports: ApiPorts, exchange: Exchange, table: PayloadKind): Promise<ApiResponse> {
  const requested = await readSpec(exchange, table);
  for (let isFinal = false; ;) {
    const { id } = await commitWrite(ports, exchange, `the ${table}`, (view, context) => {
      const write = requestedPayloadCreation(view, table, requested, context);
      isFinal = write.isFinal;
      return write;
    });
    if (isFinal) return json({ ID: id }, 201);
  }
}

async function updateData(ports: ApiPorts, exchange: Exchange, table: PayloadKind): Promise<ApiResponse> {
  const requested = await readSpec(exchange, table);
  const index = parseVersionParam(exchange.query, table);
  await commitWrite(ports, exchange, `the ${table}`, (view) => {
    const stored = requireVisible(table, findSubject(view, table, exchange), exchange);
    // As in Swarm, a forbidden change is reported before a stale version.
    const transaction = payloadUpdate(table, stored, requested);
    if (index !== stored.Version.Index) throw apiError('update-out-of-sequence');
    return { id: stored.ID, name: stored.Spec.Name ?? '', transaction, warnings: [] };
  });
  return empty();
}

async function deleteData(ports: ApiPorts, exchange: Exchange, table: PayloadKind): Promise<ApiResponse> {
  await commit(ports.swarm, exchange.signal, `the ${table}`, (view, now) =>
    requestedPayloadRemoval(view, table, requireVisible(table, findSubject(view, table, exchange), exchange), now),
  );
  return empty(204);
}

function requireVisible(table: PayloadKind, object: Secret | Config, exchange: Exchange): Secret | Config {
  if (object.Internal.IsHidden) throw controlError('object-not-found', { object: table, id: exchange.param('id') });
  return object;
}

/** A config spec is a secret spec without a driver, so one return type covers both. */
function readSpec(exchange: Exchange, table: PayloadKind): Promise<SecretSpec> {
  return readDocument(exchange, table === 'secret' ? secretSpecSchema : configSpecSchema, MAX_DATA_BODY_BYTES);
}
