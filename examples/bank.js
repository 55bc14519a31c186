const brood = require('brood');

/** @type {brood.Options<{ balance: number }>} */
const bank = {
  state: { balance: 0 },
  onCall(worker, { to, amount = 0 }) {
    if (to === undefined) return (worker.state.balance += amount);
    if (!(amount > 0 && amount <= worker.state.balance)) {
      throw new brood.BroodError('the balance does not cover that amount', 'insufficient_funds');
    }
    worker.send('bank', { amount }, { key: to });
    return (worker.state.balance -= amount);
  },
  onUndelivered(worker, message) {
    worker.state.balance += message.body.amount;
  },
  // The first release stored only a number.
  migrate: (stored) => (typeof stored === 'number' ? { balance: stored } : stored),
};

module.exports = bank;
if (require.main === module) brood.run(bank);
