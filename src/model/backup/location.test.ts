import { expect, test } from 'vitest';
import { parseBackupLocation } from './location.ts';

test.each([
  ['/mnt/backups', { kind: 'directory' }],
  ['s3:s3.amazonaws.com/bucket', { kind: 's3' }],
  ['s3:http://[fd00::1]:9000/bucket/prefix', { kind: 's3' }],
  ['rest:https://backup.example.com:8000/', { kind: 'rest' }],
  ['rest:http://10.0.0.1/ruche/production', { kind: 'rest' }],
  ['sftp:backup@nas.example.com:/srv/restic', { kind: 'sftp', user: 'backup', host: 'nas.example.com', port: 22 }],
  ['sftp://u1@[fd00::1]:23//srv', { kind: 'sftp', user: 'u1', host: 'fd00::1', port: 23 }],
])('accepts %s', (text, expected) => {
  expect(parseBackupLocation(text)).toEqual({ text, ...expected });
});

test.each([
  'backups',
  '/',
  '/mnt/a\nb',
  'rclone:remote:path',
  'rest:host/path',
  'rest:https://user:secret@host/',
  's3:https://host',
  's3:https://key:secret@host/bucket',
  'sftp:host:/path',
  'sftp:user@-oProxyCommand=x:/path',
  'sftp:-o@host:/path',
  'sftp:user@host -v:/path',
])('rejects %j', (text) => {
  expect(parseBackupLocation(text)).toBeUndefined();
});
