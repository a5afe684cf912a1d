import { expect, test } from 'vitest';
import { chooseProfile } from './apparmor.ts';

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
