import { cp, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { FloatingCluster } from '../ingress/floating-cluster.ts';
import { Database, edit } from './database.ts';
import { importDebian, importShopImages } from './images.ts';

/** It has the base images and the build cache. */
export const BUILDER = 'node1';

/** Each node has a web task, so a primary that is cut off still gets orders. */
const COMPOSE_FILE = `
name: shop
include: [postgres/compose.yaml]
services:
  web:
    build: .
    secrets: [db_password]
    depends_on:
      migrate: {condition: service_completed_successfully}
    labels: {ruche.probe.readiness: "http://:3000/"}
    deploy:
      mode: global
      labels: {ruche.http.host: shop.test, ruche.http.port: "3000", ruche.http.tls: "off"}
  migrate:
    build: .
    command: node migrate.js
    secrets: [db_password]
    depends_on:
      db: {condition: service_healthy}
`;

/** Writes the tutorial's shop with the PostgreSQL recipe to a directory, and gives the cluster its base images and its floating address. */
export async function prepareShop({ swarm, address }: FloatingCluster, directory: string): Promise<void> {
  await cp('examples/shop', directory, { recursive: true });
  await edit(join(directory, 'server.js'), '{ query_timeout: 5000 }', '{ connectionTimeoutMillis: 0 }');
  await writeFile(join(directory, 'compose.yaml'), COMPOSE_FILE);
  await importDebian(swarm.socketOf(BUILDER));
  await importShopImages(swarm.socketOf(BUILDER));
  const { ruche } = new Database(swarm).on(BUILDER);
  await ruche(`ingress enable --floating-address ${address}`);
  await ruche(`recipe add postgres --directory ${directory}/postgres`);
}

export function deployShop(database: Database, directory: string, ...options: string[]): Promise<string> {
  return database
    .on(BUILDER)
    .ruche([`deploy --yes --builder cluster -f ${directory}/compose.yaml`, ...options].join(' '));
}
