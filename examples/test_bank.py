"""Tests bank.py without a cluster: python3 -m unittest test_bank"""

import unittest
from unittest.mock import Mock

import bank

import brood


class Transfers(unittest.TestCase):
    def test_a_transfer_debits_the_account_and_sends_the_credit(self):
        worker = Mock(brood.Worker, key="alice", state={"balance": 100})
        self.assertEqual(bank.handle(worker, {"to": "bob", "amount": 30}), 70)
        worker.send.assert_called_once_with("bank", {"amount": 30}, key="bob")

    def test_an_overdraft_is_refused(self):
        worker = Mock(brood.Worker, key="alice", state={"balance": 10})
        with self.assertRaises(brood.Error):
            bank.handle(worker, {"to": "bob", "amount": 30})

    def test_a_refused_credit_is_refunded(self):
        worker = Mock(brood.Worker, key="alice", state={"balance": 70})
        bank.refund(worker, brood.Message("bank", "bob", {"amount": 30}), brood.CallError("closed"))
        self.assertEqual(worker.state, {"balance": 100})
