export * from './database.ts';
export * from './database-logins.ts';
export * from './database-server.ts';
export * from './dump-commands.ts';
export * from './second-server.ts';
