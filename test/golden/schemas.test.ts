import { readFileSync } from 'node:fs';
import { API, type Checker, type Project, SymbolFlags, type Type, type TypeReference } from 'typescript/sync';
import { beforeAll } from 'vitest';
import type { StateChange } from '../../src/agent/state/state.ts';
import type { encryptionWaitMethod, portProbeMethod } from '../../src/api/docker/swarm/cluster/encryption.ts';
import type { execRecordMethod } from '../../src/api/lookup/execs.ts';
import type { dnsChallengeMethod } from '../../src/api/v1/ingress/dns-challenge.ts';
import type { logListMethod, logScanMethod } from '../../src/api/v1/logs/node-client.ts';
import type { examinationMethod } from '../../src/api/v1/stacks/examination.ts';
import { assert } from '../../src/base/index.ts';
import type { ContainerRecord } from '../../src/engine/embedded/containers/record.ts';
import type { VolumeRecord } from '../../src/engine/embedded/volumes/volume-record.ts';
import type { excerptMethod } from '../../src/history/index.ts';
import type { KindObjects } from '../../src/model/index.ts';
import type { MemberFile } from '../../src/node/lifecycle/member-file.ts';
import type { NodeMethod } from '../../src/rpc/index.ts';
import { clusterMethods } from '../../src/rpc/protocol/cluster-methods.ts';
import type { Precondition } from '../../src/store/index.ts';
import type { NodeRequest, VolumeResults } from '../../src/volumes/transport/operations.ts';
import { goldenJson } from './golden.ts';

/** The types whose field names are written to disk. They have no runtime schemas, so the test reads them from the compiler. */
export interface PersistedTypes {
  kinds: KindObjects;
  others: {
    precondition: Precondition;
    agentState: StateChange;
    memberFile: MemberFile;
    containerRecord: ContainerRecord;
    volumeRecord: VolumeRecord;
  };
}

type Call<Method> =
  Method extends NodeMethod<infer Request, infer Message> ? { request: Request; message: Message } : never;

/** What managers and nodes exchange through API tunnels. */
export interface NodeCallTypes {
  logList: Call<typeof logListMethod>;
  logScan: Call<typeof logScanMethod>;
  encryptionWait: Call<typeof encryptionWaitMethod>;
  portProbe: Call<typeof portProbeMethod>;
  examination: Call<typeof examinationMethod>;
  dnsChallenge: Call<typeof dnsChallengeMethod>;
  history: Call<typeof excerptMethod>;
  /** The type of `subject` includes service specs, which an exec never has. */
  exec: {
    request: ExecCall['request'];
    message: Omit<ExecCall['message'], 'Location'>;
    location: Omit<ExecCall['message']['Location'], 'subject'>;
  };
  volumes: { request: NodeRequest; results: VolumeResults };
}
type ExecCall = Call<typeof execRecordMethod>;

const file = import.meta.filename;
let project: Project | undefined;

beforeAll(() => {
  const api = new API({ cwd: import.meta.dirname });
  project = api.createSnapshot({ openFiles: [file] }).getDefaultProjectForFile(file);
  return () => api.close();
}, 120_000);

goldenJson('persisted-types', () => describeInterface('PersistedTypes'));
goldenJson('node-call-types', () => describeInterface('NodeCallTypes'));

function describeInterface(name: string): unknown {
  assert(project !== undefined, 'tsconfig.json includes this file');
  const symbol = project.checker.getSymbolAtPosition(file, readFileSync(file, 'utf8').indexOf(name));
  assert(symbol !== undefined, 'the compiler finds the interface');
  return describeType(project.checker, project.checker.getDeclaredTypeOfSymbol(symbol));
}

goldenJson('rpc-methods', () => {
  const seen = new Map<object, string>();
  const methods = clusterMethods.map((method) => {
    const codecs =
      method.kind === 'call'
        ? { request: method.request, response: method.response }
        : { request: method.request, up: method.up, down: method.down };
    const schemas = Object.entries(codecs).map(([role, codec]) => [
      role,
      describeSchema(codec.schema, `${method.name}.${role}`, seen),
    ]);
    return [method.name, { kind: method.kind, channel: method.channel, ...Object.fromEntries(schemas) }];
  });
  return Object.fromEntries(methods);
});

/** Expands a type to its structure, so that renaming a type is not a change. A repeated object type refers to its first occurrence. */
function describeType(checker: Checker, root: Type): unknown {
  const seen = new Map<number, string>();
  const describe = (type: Type, path: string): unknown => {
    if (type.isUnionType()) {
      const members = type
        .getTypes()
        .filter((member) => checker.typeToString(member) !== 'undefined')
        .map((member) => describe(member, path));
      if (members.every((member) => typeof member === 'string'))
        return members.sort().join(' | ').replace('false | true', 'boolean');
      return members.length === 1
        ? members[0]
        : { oneOf: members.sort((a, b) => (JSON.stringify(a) < JSON.stringify(b) ? -1 : 1)) };
    }
    // A branded ID is the intersection of a primitive and a marker object.
    const primitive = type.isIntersectionType() ? type.getTypes().find((member) => !member.isObjectType()) : type;
    if (primitive !== undefined && !primitive.isObjectType())
      return checker.typeToString(primitive).replaceAll('"', "'");
    if (checker.isArrayLikeType(type))
      return checker.getTypeArguments(type as TypeReference).map((item) => describe(item, path));
    const [index] = checker.getIndexInfosOfType(type);
    if (index !== undefined) return { '*': describe(index.valueType, path) };
    const first = seen.get(type.id);
    if (first !== undefined) return `same as ${first}`;
    seen.set(type.id, path);
    const fields = checker.getPropertiesOfType(type).toSorted((a, b) => (a.name < b.name ? -1 : 1));
    return Object.fromEntries(
      fields.map((field) => {
        const fieldType = checker.getTypeOfSymbol(field);
        assert(fieldType !== undefined, 'a field has a type', { path, field: field.name });
        const name = field.flags & SymbolFlags.Optional ? `${field.name}?` : field.name;
        return [name, describe(fieldType, path === '' ? field.name : `${path}.${field.name}`)];
      }),
    );
  };
  return describe(root, '');
}

/** The keywords of a JSON Schema that this dump shows. */
interface Schema {
  readonly type?: string;
  /** The type of a value that JSON Schema cannot describe. */
  readonly 'x-type'?: string;
  readonly enum?: readonly unknown[];
  readonly anyOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  /** The messages of a stream, by their `kind` field. */
  readonly 'x-kinds'?: Readonly<Record<string, Schema>>;
}

/** Reduces a schema to its fields and their types, in the notation of `describeType`. Limits and descriptions are omitted. */
function describeSchema(schema: Schema, path: string, seen: Map<object, string>): unknown {
  if (schema.enum !== undefined)
    return schema.enum.map((value) => (typeof value === 'string' ? `'${value}'` : value)).join(' | ');
  if (schema.anyOf !== undefined) return { oneOf: schema.anyOf.map((member) => describeSchema(member, path, seen)) };
  if (schema.items !== undefined) return [describeSchema(schema.items, path, seen)];
  const fields = schema.properties ?? schema['x-kinds'];
  if (fields === undefined) return schema.type ?? schema['x-type'] ?? 'bytes';
  const first = seen.get(fields);
  if (first !== undefined) return `same as ${first}`;
  seen.set(fields, path);
  return Object.fromEntries(
    Object.entries(fields).map(([name, field]) => [
      schema.required?.includes(name) === false ? `${name}?` : name,
      describeSchema(field, `${path}.${name}`, seen),
    ]),
  );
}
