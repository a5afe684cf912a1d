import { expect, test } from 'vitest';
import { createClientProgram, createProgram } from '../../program.ts';
import { hintFor } from './hints.ts';

test.each([
  ['service ls', 'docker service ls'],
  ['network inspect a', 'docker network inspect a'],
  ['secret inspect $name', "docker secret inspect '$name'"],
  ['node inspect --context=prod node2', 'docker --context prod node inspect node2'],
  ['node promote node2', 'ruche node update --role manager NODE'],
  ['info --socket /run/a.sock', 'docker -H unix:///run/a.sock info'],
  ['start web', 'ruche scale SERVICE=1'],
  ['port web 80', 'ruche ps'],
  ['backup restore', 'ruche cluster restore'],
  ['failover db', 'ruche volume move SERVICE NODE'],
  ['preview ls', 'ruche stack ls'],
  ['stack previews ls', 'ruche stack ls'],
  ['cluster ls', 'ruche node ls'],
  ['domain ls', 'ruche ingress status'],
  ['up -d', 'ruche deploy'],
])('"%s" points to: %s', (line, command) => {
  for (const program of [createProgram(), createClientProgram()])
    expect(hintFor(program, line.split(' '))?.split(': ').at(-1)).toBe(command);
});

test.each(['node ls', 'node update --role worker node2', 'node', 'node lss', 'logs service', 'services', '--help', ''])(
  '"%s" gets no hint',
  (line) => {
    expect(hintFor(createProgram(), line.split(' '))).toBeUndefined();
  },
);

test('a command of both Compose and Docker gets a hint for each', () => {
  expect(hintFor(createProgram(), ['events'])).toMatch(/: ruche history\n.*: docker events$/);
});

test.each([
  ['service ls', 'ruche ps --all-stacks'],
  ['image load', 'ruche image upload'],
])('"%s" also has an answer for someone without the docker CLI', (line, command) => {
  expect(hintFor(createProgram(), line.split(' '))).toContain(command);
});
