import { expect, test } from 'vitest';
import {
  COMPOSE_SERVICE_LABEL,
  EXPOSED_PORTS_LABEL,
  type ServiceSpec,
  WRITABLE_FILES_LABEL,
} from '../../../../../model/index.ts';
import { withLiveDerivedLabels } from './derived-labels.ts';

const specWith = (Labels: Record<string, string>): ServiceSpec => ({ TaskTemplate: { ContainerSpec: { Labels } } });

test.each([{}, { [COMPOSE_SERVICE_LABEL]: 'db' }])(
  'writable files alone restart no older service with %j',
  (others) => {
    const live = specWith(others);
    expect(withLiveDerivedLabels(specWith({ ...others, [WRITABLE_FILES_LABEL]: '/a' }), live, false)).toEqual(live);
  },
);

test.each([
  ['/a', ''],
  ['', '/a'],
])('a change of the writable files from "%s" to "%s" takes effect', (before, after) => {
  const spec = specWith({ [WRITABLE_FILES_LABEL]: after });
  expect(withLiveDerivedLabels(spec, specWith({ [WRITABLE_FILES_LABEL]: before }), false)).toEqual(spec);
});

test('the key expose restarts no service of version 0.5, which has no label for it', () => {
  const live = specWith({});
  expect(withLiveDerivedLabels(specWith({ [EXPOSED_PORTS_LABEL]: '5432/tcp' }), live, false)).toEqual(live);
});
