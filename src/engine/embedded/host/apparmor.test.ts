import { expect, test } from 'vitest';
import { chooseProfile as choose } from './apparmor.ts';

const chooseProfile = (list: string, lastLoaded: string | undefined) => choose(list, lastLoaded, true);
const LIST = 'lsb_release (enforce)\nruche-default (enforce)\n';

test("uses Docker's profile when it is loaded", () => {
  expect(chooseProfile(`${LIST}docker-default (enforce)\n`, undefined)).toEqual({ name: 'docker-default' });
});

test('loads the Ruche profile once, and again after an upgrade changes it', () => {
  const first = chooseProfile('lsb_release (enforce)\n', undefined);
  expect(first.name).toBe('ruche-default');
  expect(first.textToLoad).toContain('profile ruche-default');
  expect(chooseProfile(LIST, first.textToLoad)).toEqual({ name: 'ruche-default' });
  expect(chooseProfile(LIST, 'profile ruche-default {}').textToLoad).toBe(first.textToLoad);
  expect(chooseProfile(LIST, undefined).textToLoad).toBe(first.textToLoad);
});

test('reloads the profile after a reboot even though its file still exists', () => {
  const { textToLoad } = chooseProfile('', undefined);
  expect(chooseProfile('', textToLoad)).toEqual({ name: 'ruche-default', textToLoad });
});

test('declares its ABI first, if the host has that file', () => {
  expect(choose('', undefined, true).textToLoad).toMatch(/^abi <abi\/3\.0>,\n/);
  expect(choose('', undefined, false).textToLoad).not.toContain('abi <');
});
