import {
  acceptConfigSpec,
  acceptSecretSpec,
  type Config,
  type ConfigId,
  canonicalSecretSpec,
  checkOnlyLabels,
  checkUnused,
  configSpecSchema,
  newId,
  type PayloadKind,
  payloadOf,
  present,
  type Secret,
  type SecretId,
  type SecretSpec,
  secretSpecSchema,
  timestamp,
} from '../../model/index.ts';
import type { Change } from '../../store/index.ts';
import { apiError } from '../errors.ts';
import { MAX_DATA_BODY_BYTES, readDocument } from '../http/body.ts';
import type { Exchange } from '../http/exchange.ts';
import { allowKeys, anyValue, labelsMatch, parseFilters } from '../http/filters.ts';
import { parseVersionParam } from '../http/query.ts';
import { type ApiResponse, empty, json, list } from '../http/response.ts';
import { type Route, route } from '../http/route.ts';
import type { ApiPorts } from '../ports.ts';
import { findObject, findSubject } from './lookup.ts';
import { commit, consistentView, requireManager } from './manager-access.ts';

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
      anyValue(filters, 'id', (prefix) => object.ID.startsWith(prefix)) &&
      anyValue(filters, 'name', (prefix) => name.toLowerCase().startsWith(prefix.toLowerCase())) &&
      anyValue(filters, 'names', (exactName) => name === exactName) &&
      labelsMatch(filters, 'label', object.Spec.Labels);
    return isMatch ? present(table, object, exchange.apiMinor) : undefined;
  });
}

async function inspectData(ports: ApiPorts, exchange: Exchange, table: PayloadKind): Promise<ApiResponse> {
  const view = await consistentView(ports.swarm, exchange.signal);
  return json(present(table, findObject(view, table, exchange.param('id')), exchange.apiMinor));
}

async function createData(ports: ApiPorts, exchange: Exchange, table: PayloadKind): Promise<ApiResponse> {
  const requested = await readSpec(exchange, table);
  requireManager(ports.swarm);
  const { Data = '', ...Spec } = (table === 'secret' ? acceptSecretSpec : acceptConfigSpec)(
    requested,
    exchange.apiMinor,
  );
  const { Name: name = '' } = Spec;
  const id = newId(ports.random);
  await commit(ports.swarm, exchange.signal, `the ${table}`, (view, now) => {
    if (view.byName(table, name).length > 0) throw apiError('payload-name-taken', { object: table, name });
    const meta = { Version: { Index: 0 }, CreatedAt: timestamp(now), UpdatedAt: timestamp(now) };
    const object: Secret | Config =
      table === 'secret'
        ? { ID: id as SecretId, ...meta, Spec, Internal: { Revision: 0, Data } }
        : { ID: id as ConfigId, ...meta, Spec: { ...Spec, Data }, Internal: { Revision: 0 } };
    return {
      preconditions: [
        { kind: 'absent', table, id },
        { kind: 'nameFree', table, name },
      ],
      changes: [putChange(table, object)],
    };
  });
  return json({ ID: id }, 201);
}

async function updateData(ports: ApiPorts, exchange: Exchange, table: PayloadKind): Promise<ApiResponse> {
  const requested = canonicalSecretSpec(await readSpec(exchange, table), exchange.apiMinor);
  const index = parseVersionParam(exchange.query, table);
  await commit(ports.swarm, exchange.signal, `the ${table}`, (view) => {
    const stored = findSubject(view, table, exchange);
    checkOnlyLabels({ ...stored.Spec, Data: payloadOf(stored).Data }, requested);
    if (index !== stored.Version.Index) throw apiError('update-out-of-sequence');
    const { Labels: _before, ...unchanged } = stored.Spec;
    const Spec = { ...unchanged, ...(requested.Labels && { Labels: requested.Labels }) };
    return {
      preconditions: [{ kind: 'version', table, id: stored.ID, index }],
      changes: [putChange(table, { ...stored, Spec })],
    };
  });
  return empty();
}

async function deleteData(ports: ApiPorts, exchange: Exchange, table: PayloadKind): Promise<ApiResponse> {
  await commit(ports.swarm, exchange.signal, `the ${table}`, (view) => {
    const { ID: id, Spec } = findSubject(view, table, exchange);
    checkUnused(table, { id, name: Spec.Name ?? '' }, view.find('service', table, id));
    return {
      preconditions: [
        { kind: 'exists', table, id },
        { kind: 'unused', table, id },
      ],
      changes: [{ kind: 'remove', table, id }],
    };
  });
  return empty(204);
}

/** A config spec is a secret spec without a driver, so one return type covers both. */
function readSpec(exchange: Exchange, table: PayloadKind): Promise<SecretSpec> {
  return readDocument(exchange, table === 'secret' ? secretSpecSchema : configSpecSchema, MAX_DATA_BODY_BYTES);
}

function putChange(table: PayloadKind, object: Secret | Config): Change {
  return { kind: 'put', table, object, newVersion: true } as Change; // Callers pass an object that belongs to `table`.
}
