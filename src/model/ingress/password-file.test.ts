import { expect, test } from 'vitest';
import { parsePasswordFile } from './password-file.ts';

test('reads plain and hashed passwords, comments and Windows line endings', () => {
  const hash = `$2y$05$${'a'.repeat(53)}`;
  expect(parsePasswordFile(btoa(`# team\r\nann:a: b\r\n\nbob@a.test:${hash}`)).users).toEqual([
    { name: 'ann', password: 'a: b', isHashed: false },
    { name: 'bob@a.test', password: hash, isHashed: true },
  ]);
});

test.each([
  ['no user', '# marker'],
  ['no colon', 'ann:x\nmarker'],
  ['an empty password', 'marker:'],
  ['a space in a name', 'marker groups:x'],
  ['a null byte', 'ann:\0marker'],
  ['a long password', `ann:${'marker'.repeat(30)}`],
  ['a repeated user', 'marker:x\nmarker:y'],
  ['a slow bcrypt hash', `marker:$2y$31$${'a'.repeat(53)}`],
  ['a slow SHA hash', `marker:$6$rounds=999999999$salt$${'a'.repeat(86)}`],
  ["Apache's MD5", 'ann:$apr1$marker$x'],
  ["Apache's SHA-1", 'ann:{SHA}marker'],
  ['too many users', Array.from({ length: 101 }, (_, index) => `marker${index}:x`).join('\n')],
])('rejects a file with %s, without quoting it', (_, text) => {
  const { users, problem } = parsePasswordFile(btoa(text));
  expect(users).toEqual([]);
  expect(problem).not.toContain('marker');
});
