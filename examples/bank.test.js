// Tests bank.js without a cluster: node --test bank.test.js
const assert = require('node:assert');
const { mock, test } = require('node:test');
const bank = require('./bank');

test('a transfer debits the account and sends the credit', () => {
  const worker = { key: 'alice', state: { balance: 100 }, send: mock.fn() };
  assert.equal(bank.onCall(worker, { to: 'bob', amount: 30 }), 70);
  assert.deepEqual(worker.send.mock.calls[0].arguments, ['bank', { amount: 30 }, { key: 'bob' }]);
});
