import { expect, test } from 'vitest';
import { stackOf } from '../../../test/support/compose-model.ts';
import { stackRequestOf } from './request.ts';
import { selectServices } from './select.ts';

const file = `
name: shop
services:
  web: {image: web, depends_on: [api], configs: [site]}
  api: {image: api, depends_on: [db]}
  db: {image: db, secrets: [password]}
  mail: {image: mail, depends_on: [web], networks: [outside], secrets: [token]}
networks: {outside: {}}
configs: {site: {content: text}}
secrets: {password: {file: key}, token: {file: key}}
`;

test('selects services with their indirect dependencies, and only the objects that they use', () => {
  const stack = selectServices(stackOf({ files: { 'compose.yaml': file, key: 'x' } }), ['web']);
  expect(stack.services.map(({ key }) => key)).toEqual(['db', 'api', 'web']);
  expect(stackRequestOf(stack)).toMatchObject({
    Partial: true,
    Unselected: [expect.stringMatching(`^${stack.name}_`)],
    Networks: [{ Name: `${stack.name}_default` }],
    Secrets: [{ Name: `${stack.name}_password` }],
    Configs: [{ Name: `${stack.name}_site` }],
  });
});

test.each(['app', 'app:latest', 'app:edge'])('selects the service that builds the image %s', (image) => {
  const services = {
    web: { image: 'app', build: { context: '.', tags: ['app:edge'] } },
    worker: { image },
    other: { build: '.' },
  };
  const stack = selectServices(stackOf({ files: { 'compose.yaml': JSON.stringify({ services }) } }), ['worker']);
  expect(stack.services.map(({ key }) => key)).toEqual(['web', 'worker']);
});

test('a request names the services whose profiles are not enabled, also in a selection', () => {
  const services = { web: { image: 'a' }, db: { image: 'a' }, worker: { image: 'a', profiles: ['prod'] } };
  const stack = stackOf({ files: { 'compose.yaml': JSON.stringify({ services }) } });
  const { Partial, Unselected } = stackRequestOf(stack);
  expect([Partial, Unselected]).toEqual([undefined, [`${stack.name}_worker`]]);
  expect(stackRequestOf(selectServices(stack, ['web'])).Unselected).toEqual([
    `${stack.name}_worker`,
    `${stack.name}_db`,
  ]);
});
