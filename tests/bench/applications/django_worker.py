"""A Django worker for begin.py: django_worker.py DATABASE TRANSACTIONS

It prints "ready", waits for a line, runs its transactions, and prints the number
that failed. Each loads an account, changes it, and records the payment.
"""

import random
import sys

import django
from django.conf import settings
from django.db import OperationalError, models, transaction

DATABASE = {
    "ENGINE": "django.db.backends.sqlite3",
    "NAME": sys.argv[1],
    "OPTIONS": {"timeout": 30},
}
settings.configure(DATABASES={"default": DATABASE})
django.setup()


class Account(models.Model):
    balance = models.IntegerField()

    class Meta:
        app_label = "bank"


class Payment(models.Model):
    account_id = models.IntegerField()

    class Meta:
        app_label = "bank"


def pay(number):
    try:
        with transaction.atomic():
            account = Account.objects.get(pk=number)
            account.balance += 1
            account.save()
            Payment.objects.create(account_id=number)
    except OperationalError:
        return False
    return True


accounts = Account.objects.count()
print("ready", flush=True)
sys.stdin.readline()
print(sum(not pay(random.randint(1, accounts)) for _ in range(int(sys.argv[2]))))
