import { expect, onTestFinished, test } from 'vitest';
import { fetchApi } from '../../../src/client/index.ts';
import { launchBrowser, load } from '../../support/browser.ts';
import { Daemon } from '../../support/daemon.ts';
import { signIn, startIdentityProvider } from '../../support/identity-provider.ts';

const PORT = 18_443;
const ORIGIN = `https://127.0.0.1:${PORT}`;
const CALLBACK = `${ORIGIN}/ui/callback`;

test('single sign-on returns to the view that the user opened', async () => {
  const daemon = await Daemon.start({ engine: 'embedded' });
  onTestFinished(() => daemon.dispose());
  const provider = await startIdentityProvider({ sam: { preferred_username: 'sam', groups: ['support'] } }, CALLBACK);
  onTestFinished(provider.stop);
  const post = (path: string, body: object) => fetchApi(daemon.socket, path, { body });
  await post('/swarm/init', { ListenAddr: '127.0.0.1:18377', AdvertiseAddr: '127.0.0.1:18377' });
  await post('/ruche/v1/endpoint', {
    Enabled: true,
    Port: PORT,
    Sso: {
      Issuer: provider.issuer,
      ClientID: 'ruche',
      ClientSecret: 'client-secret',
      Scopes: ['openid', 'profile'],
      UsernameClaim: 'preferred_username',
      GroupsClaim: 'groups',
    },
    GroupGrants: [{ Group: 'support', Grants: [{ Role: 'viewer' }] }],
  });

  await using browser = await launchBrowser();
  const page = await browser.newPage({ ignoreHTTPSErrors: true });
  page.setDefaultTimeout(90_000);
  // The provider's own forms load fonts from the internet, so they are filled in outside the browser.
  await page.route(`${provider.issuer}/**`, async (route) =>
    route.fulfill({ status: 302, headers: { location: await signIn(route.request().url(), 'sam', CALLBACK) } }),
  );
  await load(page, `${ORIGIN}/ui/nodes`);
  await page.getByRole('button', { name: 'Use single sign-on' }).click();
  await page.getByText('sam', { exact: true }).waitFor();
  expect(page.url()).toBe(`${ORIGIN}/ui/nodes`);
});
