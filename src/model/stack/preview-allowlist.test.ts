import { expect, test } from 'vitest';
import { STACK_LABEL } from '../access/grant.ts';
import { fieldsOf, type GoTypeInfo, goTypeInfo } from '../json/schema.ts';
import { labelRegistry } from '../labels/registry.ts';
import { maxUnavailable } from '../service/budget.ts';
import { drainPolicy } from '../service/policies.ts';
import { type ServiceSpec, serviceSpecSchema } from '../spec/service-spec.ts';
import { type Classification, findExcludedOptions, previewFields, previewLabels } from './preview-allowlist.ts';

const ADVICE = 'list each one once in preview-allowlist.ts, as allowed or as excluded';

const classified = ({ allowed, excluded }: Classification) => [...allowed, ...excluded];

/** Yields `STRUCT.FIELD` for each field of a schema, except for those below a field that previews cannot have. */
function* reachableFields(schema: GoTypeInfo): Generator<string> {
  const element = schema.items ?? schema.additionalProperties;
  if (element !== undefined) yield* reachableFields(goTypeInfo(element));
  for (const [name, fieldSchema] of fieldsOf(schema)) {
    yield `${schema.goStruct}.${name}`;
    if (!previewFields[schema.goStruct ?? '']?.excluded.has(name)) yield* reachableFields(fieldSchema);
  }
}

test('every label of a service or a container is classified for previews', () => {
  const registered = Object.entries(labelRegistry).flatMap(([name, { scope }]) => (scope === 'cluster' ? [] : name));
  expect(classified(previewLabels).sort(), ADVICE).toEqual(registered.sort());
});

test('every field of a service spec is classified for previews', () => {
  const listed = Object.entries(previewFields).flatMap(([struct, fields]) =>
    classified(fields).map((name) => `${struct}.${name}`),
  );
  expect(listed.sort(), ADVICE).toEqual([...new Set(reachableFields(goTypeInfo(serviceSpecSchema)))].sort());
});

test('finds excluded and unknown labels, and excluded fields at any depth', () => {
  const spec: ServiceSpec = {
    Labels: { 'ruche.http.admin.host': 'a.test', 'ruche.max-unavailable': '1' },
    TaskTemplate: {
      Resources: { Reservations: { MemoryBytes: 1 } },
      ContainerSpec: { Labels: { 'ofelia.enabled': 'true' }, Mounts: [{}, { ImageOptions: { Subpath: 'a' } }] },
    },
  };
  expect(findExcludedOptions(spec)).toEqual([
    'the label ruche.max-unavailable',
    'the label ofelia.enabled',
    'the field TaskTemplate.ContainerSpec.Mounts.ImageOptions',
    'the field TaskTemplate.Resources.Reservations',
  ]);
});

test('ignores the zero values that the docker CLI sends', () => {
  const spec = { TaskTemplate: { Resources: { Reservations: { NanoCPUs: 0 } } }, EndpointSpec: { Ports: [] } };
  expect(findExcludedOptions(spec)).toEqual([]);
});

test('a drain waits for no preview, even if an earlier version has stored its spec', () => {
  const rulesIn = (stack: string) => {
    const Labels = { [STACK_LABEL]: stack, 'ruche.max-unavailable': '1', 'ruche.drain.order': 'start-first' };
    return [maxUnavailable({ Labels }), drainPolicy({ Labels }).order];
  };
  expect(rulesIn('shop')).toEqual([1, 'start-first']);
  expect(rulesIn('shop--preview-a')).toEqual([undefined, 'stop-first']);
});
