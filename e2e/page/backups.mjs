// Three backups, beside another writer, of which the last is bad: node backups.mjs ADDRESS CHROMIUM [SCREENSHOTS]
import { check, withPage } from './browser.mjs';

await withPage(async ({ address, page, row, button, said, text, shoot }) => {
  const runs = page.locator('#runs button'), current = page.locator('#runs [aria-current=true]');
  const backup = async () => String(await Promise.all(['a', 'b', 'spoiled'].map(name => text(`backup/${name}.txt`))));

  await page.goto(address);
  await button('History').click();
  await button('Earlier change').click();
  await current.getByText('last-night').waitFor();
  check('a step passes over a commit inside the run', await page.locator('#incomplete').isHidden());
  await runs.filter({ hasText: 'incomplete' }).first().click();
  await page.locator('#incomplete').waitFor();
  await shoot('runs-incomplete');
  await button('Restore all').click();
  await page.locator('#dialog').getByText('Incomplete').waitFor();
  await button('Cancel').click();

  await page.setViewportSize({ width: 375, height: 720 });
  await page.goto(`${address}#/backup`);
  await row('spoiled.txt').waitFor();
  await current.getByText('1 added, 2 changed').waitFor();
  check('each backup is one entry', await runs.count() === 3 && await runs.getByText('import · on laptop').count() === 3);
  await page.locator('#summary').getByText('after the upgrade · 1 added, 2 changed').waitFor();
  await button('All changes').click();
  await page.locator('#dialog li.created').getByText('spoiled.txt').waitFor();
  await shoot('runs-changes');
  await button('Close', '#dialog').click();
  await button('Earlier change').click();
  await row('spoiled.txt').waitFor({ state: 'detached' });
  await shoot('runs-phone');
  await button('Restore all').click();
  await button('Restore exactly').waitFor();
  await page.locator('#dialog').getByText(/The state of .*\d{4}.*This overwrites “a.txt”, “b.txt”\..*added since \(1 file\)/).waitFor();
  await shoot('runs-restore');
  await button('Restore exactly').click();
  await said('Restored backup');
  check('exactly the backup before is restored', await backup() === 'good,good,404');

  await runs.nth(3).waitFor();
  await runs.first().getByText('restore').waitFor();
  await button('Undo this').click();
  await runs.nth(4).waitFor();
  check('the restore is undone', await backup() === 'spoiled,spoiled,spoiled');
  await runs.nth(2).click();
  await button('Undo this').click();
  await button('Undo', '#dialog').click();
  await runs.nth(5).waitFor();
  check('the whole run is undone', await backup() === 'good,good,404');

  await button('History').click();
  await page.goto(`${address}#/?search=*.JPG`);
  await page.getByText('1 found').waitFor();
  await row('latest.jpg').getByText('symbolic link').waitFor();
  await page.setViewportSize({ width: 1280, height: 800 });
  await button('Details of latest.jpg').click();
  await page.locator('#panel').getByText('pictures/star.png').waitFor();
  await shoot('symlink');
});
